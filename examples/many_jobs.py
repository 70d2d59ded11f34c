"""Sends a thousand jobs and checks their results. Usage: PYTHONPATH=clients/python python3 examples/many_jobs.py [NODE]"""

import hashlib
import sys

from jobnode import Cluster

cluster = Cluster(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:5000")
texts = [f"job {number}" for number in range(1000)]
jobs = cluster.enqueue_many(((text, text) for text in texts), iterations=2, batch="many jobs")
expected = {job: hashlib.sha512(hashlib.sha512(text.encode()).digest()).hexdigest() for job, text in zip(jobs, texts)}

for result in cluster.results(len(expected), batch="many jobs"):
    assert expected.pop(result.id) == result.result, f"{result.name} is wrong"
print("1000 jobs, 1000 correct results")
