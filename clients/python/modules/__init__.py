"""Iterated SHA-512 and SHA-256 on a jobnode cluster. One file, standard library only, Python 3.9 and later.

    import jobnode

    cluster = jobnode.Cluster("10.0.0.1:5000")
    job = cluster.enqueue(b"some bytes", iterations="5M", name="first")
    print(cluster.wait(job).result)

If a node fails, the client retries on another one with the same idempotency key, so every job is enqueued exactly once
and no result is lost. `process` uses leases: whatever a crashed consumer left unacknowledged is redelivered.
"""

from .cluster import Cluster
from .public import Batch, Change, Data, EnqueueError, IncompleteBatch, Job, JobNodeError, Refused, Result, Sender, Unreachable

__all__ = [
    "Batch", "Change", "Cluster", "Data", "EnqueueError", "IncompleteBatch", "Job", "JobNodeError", "Refused", "Result", "Sender",
    "Unreachable",
]
__version__ = "0.36.0"
