"""Prints one thread's enqueues per second: through the library, and through http.client on one open connection.

Usage: python_calls.py PORT CA_FILE TURNS
"""

import http.client
import ssl
import sys
import time
import timeit
import uuid

import jobnode

CALLS_PER_TURN = 100

port, ca_file, turns = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
cluster = jobnode.Cluster(f"127.0.0.1:{port}", token="", ca_file=ca_file)
connection = http.client.HTTPSConnection("127.0.0.1", port, context=ssl.create_default_context(cafile=ca_file))


def call_library() -> None:
    cluster.enqueue(bytes(100), 3)


def call_directly() -> None:
    headers = {"Idempotency-Key": str(uuid.uuid4()), "Content-Type": "application/octet-stream"}
    connection.request("PUT", "/enqueue?iterations=3", bytes(100), headers)
    response = connection.getresponse()
    body = response.read()
    if response.status >= 300:
        sys.exit(body.decode())


# The library retries until the node is ready. The pause keeps the rest of its start out of the figures.
call_library()
time.sleep(2)
seconds = {call_library: 0.0, call_directly: 0.0}
for _ in range(turns):
    for call in seconds:
        seconds[call] += timeit.timeit(call, number=CALLS_PER_TURN)
print(*(turns * CALLS_PER_TURN / total for total in seconds.values()))
