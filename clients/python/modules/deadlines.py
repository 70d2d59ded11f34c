"""Timeouts, cancellation, and the slots for connections that threads share."""

from __future__ import annotations

import contextlib
import inspect
import math
import os
import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent import futures
from dataclasses import dataclass


class _Aborted(Exception):
    """A request was abandoned, because its `_Abort` was set."""


class _Abort(threading.Event):
    """Lets one thread end the requests of others, including their long polls."""

    def __init__(self) -> None:
        super().__init__()
        self._sockets: set[socket.socket] = set()

    def set(self) -> None:
        super().set()
        for connected in self._sockets.copy():
            # The method of an SSLSocket would take its TLS state away from the thread that reads.
            with contextlib.suppress(OSError):
                socket.socket.shutdown(connected, socket.SHUT_RDWR)

    def check(self) -> None:
        if self.is_set():
            raise _Aborted

    @contextlib.contextmanager
    def watching(self, connected: socket.socket) -> Iterator[None]:
        """Unless this is set by the end of the block, it never touches the socket, which other requests may then use."""
        self._sockets.add(connected)
        try:
            self.check()
            yield
        finally:
            self._sockets.remove(connected)


@dataclass(frozen=True)
class _Deadline:
    """When the caller gives up on a request: at a monotonic time, or once `abort` is set.

    No request is repeated after that time, but an attempt gets at least `min_attempt` seconds.
    """

    at: float = math.inf
    min_attempt: float = 0.1
    abort: _Abort | None = None

    @staticmethod
    def of_wait(end: float, has_answer: bool, abort: _Abort | None) -> _Deadline:
        """However short a wait is, a slow node gets the time to answer it once."""
        return _Deadline(end + 1, 0.1 if has_answer else 5, abort)

    @property
    def has_passed(self) -> bool:
        return time.monotonic() >= self.at

    def allowance(self) -> float:
        """The seconds that a step may take if it begins now."""
        return min(max(self.at - time.monotonic(), self.min_attempt), threading.TIMEOUT_MAX / 2)

    def wait(self, attempt: Callable[[float], object]) -> bool:
        """Waits for something that other threads control. `attempt` gets a timeout, and returns whether it has succeeded."""
        if not self.abort:
            return bool(attempt(self.allowance()))
        end = time.monotonic() + self.allowance()
        while not attempt(max(0, min(0.5, end - time.monotonic()))):
            self.abort.check()
            if time.monotonic() >= end:
                return False
        return True

    def sleep(self, seconds: float) -> None:
        seconds = max(0, min(seconds, self.at - time.monotonic()))
        if self.abort:
            self.abort.wait(seconds)
        else:
            time.sleep(seconds)


_NO_DEADLINE = _Deadline()


class _Stops:
    """Sets each `_Abort` once its caller's event is set. An event has no callbacks, so one thread polls them all."""

    def __init__(self) -> None:
        # Guards the events. The thread runs while there are any.
        self._lock = threading.Lock()
        self._events: dict[_Abort, threading.Event] = {}

    def add(self, abort: _Abort, stop: threading.Event) -> None:
        with self._lock:
            if not self._events:
                threading.Thread(target=self._poll, name="jobnode stop", daemon=True).start()
            self._events[abort] = stop

    def _poll(self) -> None:
        is_needed = True
        while is_needed:
            time.sleep(0.1)
            with self._lock:
                ended = [abort for abort, stop in self._events.items() if abort.is_set() or stop.is_set()]
                for abort in ended:
                    del self._events[abort]
                is_needed = bool(self._events)
            for abort in ended:
                abort.set()


@contextlib.contextmanager
def _stoppable(stop: threading.Event | None) -> Iterator[_Abort | None]:
    """Yields what ends the requests of a wait once `stop` is set. The wait then raises CancelledError."""
    if stop is None:
        yield None
        return
    if inspect.iscoroutinefunction(stop.wait):
        raise TypeError("stop must be a threading.Event: that of asyncio does not work across threads.")
    abort = _Abort()
    try:
        if stop.is_set():
            raise _Aborted
        _shared.stops.add(abort, stop)
        yield abort
    except _Aborted:
        raise futures.CancelledError("The wait was stopped. That cancels no job.") from None
    finally:
        abort.set()


class _Shared:
    """What the threads of one process share. A node accepts at most 1,024 connections per client address."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """A forked process lacks the threads that would release a slot or finish a discovery."""
        self.files = threading.Semaphore(100)
        # Long polls have their own slots, so that they starve nothing. So has the upkeep of leases, so that nothing starves it.
        self.requests = threading.Semaphore(100)
        self.long_polls = threading.Semaphore(300)
        self.upkeep = threading.Semaphore(50)
        # Waits for jobs leave some long polls to pulls.
        self.waits = threading.Semaphore(250)
        self.stops = _Stops()
        # By connection. A discovery's result is False if its own caller gave up.
        self.discoveries: dict[object, futures.Future[bool]] = {}


_shared = _Shared()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_shared.reset)


@contextlib.contextmanager
def _hold(slots: threading.Semaphore, limit: _Deadline) -> Iterator[None]:
    if not limit.wait(lambda seconds: slots.acquire(timeout=seconds)):
        raise TimeoutError("this program's other requests used all connections")
    try:
        yield
    finally:
        slots.release()
