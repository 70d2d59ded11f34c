"""A baseline job server in Python, Flask and hashlib. `make bench` runs it under gunicorn.

Jobs are kept in memory and not replicated. Workers are threads rather than processes: hashlib releases the GIL while hashing
an upload, and threads avoid copying it.
"""

import hashlib
import os
import queue
import threading
import uuid
from collections import deque
from typing import Any

from flask import Flask, jsonify, request

app = Flask(__name__)
pending: queue.SimpleQueue[tuple[str, int, bytes]] = queue.SimpleQueue()
completed: deque[dict[str, str]] = deque()
pull_lock = threading.Lock()


def enqueue() -> Any:
    job = str(uuid.uuid4())
    pending.put((job, int(request.args["iterations"]), request.get_data()))
    return jsonify(id=job)


def pull() -> Any:
    with pull_lock:
        return jsonify([completed.popleft() for _ in range(min(int(request.args["top"]), len(completed)))])


def work() -> None:
    while True:
        job, iterations, data = pending.get()
        for _ in range(iterations):
            data = hashlib.sha512(data).digest()
        completed.append({"id": job, "result": data.hex()})


app.add_url_rule("/enqueue", view_func=enqueue, methods=["PUT"])
app.add_url_rule("/pullCompleted", view_func=pull, methods=["POST"])
for _ in os.sched_getaffinity(0):
    threading.Thread(target=work, daemon=True).start()
