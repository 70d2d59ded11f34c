"""Prints how many chains per second hashlib computes with a process per core. Usage: chains_script.py CHAINS ITERATIONS"""
import hashlib
import multiprocessing
import sys
import time


def chain(number: int) -> bytes:
    data = str(number).encode()
    for _ in range(int(sys.argv[2])):
        data = hashlib.sha512(data).digest()
    return data


if __name__ == "__main__":
    with multiprocessing.Pool() as pool:
        started_at = time.perf_counter()
        digests = pool.map(chain, range(int(sys.argv[1])))
        print(len(digests) / (time.perf_counter() - started_at))
