"""Keeping connections open between requests."""

from __future__ import annotations

import contextlib
import os
import selectors
import socket
import time
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .sockets import _HttpConnection, _Selector

# For all clients of a process together, since they share its descriptors and a node's limit for their address.
_MAX_IDLE = 32

# NAT drops an idle connection without telling either end.
_MAX_IDLE_SECONDS = 3

# If it does so even earlier, TCP gets no acknowledgement for the next request. Linux can give up after this time.
_UNACKNOWLEDGED_MS = 2000

# Otherwise a busy client would never notice a change in DNS, or a new node behind a load balancer.
_MAX_AGE_SECONDS = 60


@dataclass(frozen=True)
class _Idle:
    pool: int
    # Some servers fork without running Python's hooks.
    process: int
    key: object
    expires_at: float


# Oldest first. Whoever pops a connection owns it. There is no lock: a finalizer, a signal handler or a fork might find it held.
_idle: dict[_HttpConnection, _Idle] = {}


class _Pool:
    """One client's idle connections. They are closed with it at the latest, and a copy starts without any.

    Later requests close those that have expired. A thread for that would make forking unsafe in a program that has no other.
    """

    def __init__(self) -> None:
        own = id(self)
        weakref.finalize(self, _close_idle, lambda idle: idle.pool == own)

    def __reduce__(self) -> tuple[Any, ...]:
        return _Pool, ()

    def take(self, key: object) -> _HttpConnection | None:
        """Returns the latest connection that was put back with this key, and that still seems to be open."""
        now, process = time.monotonic(), os.getpid()
        _close_idle(lambda idle: now >= idle.expires_at or idle.process != process)
        for connection, idle in reversed(_idle.copy().items()):
            if idle.pool != id(self) or idle.key != key or not _idle.pop(connection, None):
                continue
            if _has_input(connection.sock):
                connection.close()
                continue
            if option := getattr(socket, "TCP_USER_TIMEOUT", None):
                # Some emulations of Linux lack it.
                with contextlib.suppress(OSError):
                    connection.sock.setsockopt(socket.IPPROTO_TCP, option, _UNACKNOWLEDGED_MS)
            return connection
        return None

    def put(self, key: object, connection: _HttpConnection) -> None:
        expires_at = min(time.monotonic() + _MAX_IDLE_SECONDS, connection.created_at + _MAX_AGE_SECONDS)
        _idle[connection] = _Idle(id(self), os.getpid(), key, expires_at)
        for oldest in list(_idle.copy())[:-_MAX_IDLE]:
            _close_if_idle(oldest)

    def close(self) -> None:
        _close_idle(lambda idle: idle.pool == id(self))


def _has_input(connected: socket.socket) -> bool:
    """Between requests, that is the end of the stream, or a proxy's error page before it."""
    with _Selector() as selector:
        selector.register(connected, selectors.EVENT_READ)
        return bool(selector.select(0))


def _close_idle(is_chosen: Callable[[_Idle], bool]) -> None:
    for connection, idle in _idle.copy().items():
        if is_chosen(idle):
            _close_if_idle(connection)


def _close_if_idle(connection: _HttpConnection) -> None:
    if _idle.pop(connection, None):
        connection.close()


# This sends nothing, so the parent keeps its connections. Later, a daemon might have reused their descriptors.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _close_idle(lambda idle: True))
