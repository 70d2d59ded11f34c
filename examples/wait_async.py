"""Waits for jobs in asyncio, as a web service would. Usage: python3 wait_async.py [NODE]"""

import asyncio
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import jobnode

cluster = jobnode.Cluster(sys.argv[1] if len(sys.argv) > 1 else None)

# Each wait needs a thread, and the default executor has only a few.
waiters = ThreadPoolExecutor(1000)


async def wait(job: str) -> jobnode.Job:
    """Cancelling the task also ends the request, and frees its thread."""
    stop = threading.Event()
    try:
        return await asyncio.wrap_future(waiters.submit(cluster.wait, job, stop=stop))
    finally:
        stop.set()


async def main() -> None:
    short = await asyncio.to_thread(cluster.enqueue, "some bytes", 1)
    print((await wait(short)).result)
    await asyncio.to_thread(cluster.ack, short)

    long = await asyncio.to_thread(cluster.enqueue, "some bytes", "1T")
    try:
        await asyncio.wait_for(wait(long), timeout=0.5)
    except asyncio.TimeoutError:
        print("Gave up on the long job.")
    await asyncio.to_thread(waiters.shutdown)
    await asyncio.to_thread(cluster.cancel, long)


asyncio.run(main())
