"""Sends a thousand jobs and checks their results. Usage: PYTHONPATH=clients/python python3 examples/many_jobs.py [NODE]"""

import hashlib
import sys
import uuid

from jobnode import Cluster

cluster = Cluster(sys.argv[1:] or None)
texts = [f"job {number}" for number in range(1000)]
# A new name keeps the results of an interrupted run out of this one.
batch = f"many jobs {uuid.uuid4().hex[:8]}"
try:
    jobs = cluster.enqueue_many(((text, text) for text in texts), iterations=2, batch=batch)
    cluster.wait_batch(batch)
except KeyboardInterrupt:
    sys.exit(cluster.cancel_jobs(batch=batch).detail)

results = cluster.batch_results(batch, pull=True)
expected = {job: hashlib.sha512(hashlib.sha512(text.encode()).digest()).hexdigest() for job, text in zip(jobs, texts)}
for result in results:
    assert expected.pop(result.id) == result.result, f"{result.name} is wrong"
print(f"{len(jobs)} jobs, {len(results)} correct results")
