"""The mock's log, whose lines the scenarios count."""

import threading

# Guards stdout. Each request has its own thread, and with PYTHONUNBUFFERED, print writes a line in several pieces.
lock = threading.Lock()


def write(line: str) -> None:
    with lock:
        print(line, flush=True)
