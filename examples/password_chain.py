"""Lamport's one-time passwords: each is the hash of the next one, so the server stores only the last one used.

Usage: PYTHONPATH=clients/python python3 examples/password_chain.py SEED COUNT     (prints COUNT passwords in order of use)
"""

import sys

from jobnode import Cluster

seed, count = sys.argv[1], int(sys.argv[2])
cluster = Cluster()
jobs = [cluster.enqueue(seed, iterations, key=f"{seed} {iterations}") for iterations in range(count, 0, -1)]
for job in jobs:
    print(cluster.wait(job).result)
