"""Connecting, with or without TLS and a proxy."""

from __future__ import annotations

import contextlib
import errno
import functools
import http.client
import ipaddress
import json
import os
import selectors
import socket
import ssl
import time
import urllib.parse
import urllib.request
from typing import Any

from .deadlines import _Abort

# How long a connection attempt has before the name's next address is tried too (RFC 8305).
_CONNECT_DELAY_SECONDS = 0.25

# For each host and port, the address that last accepted a connection.
_good_addresses: dict[tuple[str, int], Any] = {}

# The node is down, or the connection broke.
_TRANSPORT_ERRORS = (OSError, http.client.HTTPException, json.JSONDecodeError, UnicodeDecodeError)


class _ComputeOnlyError(ssl.SSLError):
    """A compute-only node has answered at an address that the user has not named."""


class _NoRedirectHandler(urllib.request.HTTPRedirectHandler):
    """Leaves redirects to `_Http`: urllib would turn a POST into a GET, and send the token to any host."""

    def http_error_302(self, *arguments: Any, **more: Any) -> None:
        return None

    http_error_301 = http_error_303 = http_error_307 = http_error_308 = http_error_302


class _ConnectionHandler(urllib.request.HTTPSHandler, urllib.request.HTTPHandler):
    """Makes connections that get past a silent address, that an `_Abort` can end, and that only trusted nodes get."""

    def do_open(self, http_class: Any, req: urllib.request.Request, **settings: Any) -> Any:
        abort = vars(req)["abort"]

        def create_connection(place: tuple[str, int], timeout: float, source: object) -> socket.socket:
            connected = _connect(place, vars(req)["connect_timeout"], abort)
            connected.settimeout(timeout)
            return connected

        class Connection(http_class):
            def connect(self) -> None:
                self._create_connection = create_connection
                super().connect()
                if isinstance(self.sock, ssl.SSLSocket) and not vars(req)["is_named"]:
                    certificate: Any = self.sock.getpeercert()
                    if (("organizationalUnitName", "compute-only"),) in certificate["subject"]:
                        raise _ComputeOnlyError(errno.EACCES, "it is a compute-only node")
                if abort:
                    abort.watch(self.sock)

            def request(self, *arguments: Any, **more: Any) -> None:
                """Ignores write errors: a node may reject an upload early and close, leaving its response to be read."""
                try:
                    super().request(*arguments, **more)
                except (BrokenPipeError, ConnectionResetError):
                    if not self.sock:
                        raise

        return super().do_open(Connection, req, **settings)


def _connect(place: tuple[str, int], timeout: float, abort: _Abort | None) -> socket.socket:
    """Tries a name's addresses in quick succession, and keeps the first that accepts. The last good one goes first."""
    untried = sorted(socket.getaddrinfo(*place, type=socket.SOCK_STREAM), key=lambda each: each[4] != _good_addresses.get(place))
    end, error = time.monotonic() + timeout, OSError(f"{place[0]} has no address")
    # Unlike epoll, poll needs no descriptor of its own. Windows has only select.
    with getattr(selectors, "PollSelector", selectors.SelectSelector)() as pending, contextlib.ExitStack() as attempts:
        while untried or pending.get_map():
            if abort:
                abort.check()
            if untried:
                family, kind, protocol, _, address = untried.pop(0)
                try:
                    attempt = attempts.enter_context(socket.socket(family, kind, protocol))
                    attempt.setblocking(False)
                    with contextlib.suppress(BlockingIOError):
                        attempt.connect(address)
                    pending.register(attempt, selectors.EVENT_WRITE, (attempt, address))
                except OSError as problem:
                    error = problem
                    continue
            for ready, _ in pending.select(_CONNECT_DELAY_SECONDS):
                attempt, address = ready.data
                pending.unregister(attempt)
                if code := attempt.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    error = OSError(code, os.strerror(code))
                    continue
                _good_addresses[place] = address
                connected = socket.socket(fileno=attempt.detach())
                connected.settimeout(timeout)
                return connected
            if time.monotonic() > end:
                raise socket.timeout("timed out")
    raise error


def _tls_context(ca: str | None, checks_name: bool) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=ca)
    context.check_hostname = checks_name
    return context


@functools.lru_cache(16)
def _opener(ca: str | None, checks_name: bool, bypass_proxy: bool) -> urllib.request.OpenerDirector:
    """Cached outside the client, because an SSL context cannot be pickled."""
    handler = _ConnectionHandler(context=_tls_context(ca, checks_name))
    return urllib.request.build_opener(handler, _NoRedirectHandler, urllib.request.ProxyHandler({} if bypass_proxy else None))


def _bypasses_proxy(url: str) -> bool:
    """True if no proxy is configured, or if the address is private and thus out of a corporate proxy's reach."""
    host = urllib.parse.urlsplit(url).hostname
    # Searching the environment for a proxy takes a third of a request's time.
    with contextlib.suppress(ValueError):
        if not ipaddress.ip_address(host or "").is_global:
            return True
    try:
        return not urllib.request.getproxies() or not ipaddress.ip_address(socket.getaddrinfo(host, None)[0][4][0]).is_global
    except OSError:
        return False
