"""Asks before it cancels a batch, and spares the jobs that are enqueued in the meantime. Without a name, lists the batches.

Usage: PYTHONPATH=clients/python python3 examples/cancel_batch.py NODE [BATCH]
"""

import sys

from jobnode import Cluster

if len(sys.argv) not in (2, 3):
    sys.exit(__doc__)
cluster = Cluster(sys.argv[1])
if len(sys.argv) == 2:
    for batch in cluster.batches():
        print(f"{batch.name}: {batch.state}, {batch.pending} of {batch.total} jobs unfinished")
else:
    plan = cluster.cancel_jobs(batch=sys.argv[2], dry_run=True)
    print(plan.detail)
    if plan.jobs > 0 and input("Continue? (y/n) ").startswith("y"):
        print(cluster.cancel_jobs(batch=sys.argv[2], dry_run_id=plan.dry_run_id).detail)
