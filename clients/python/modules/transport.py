"""One HTTP request, with its token and its redirects."""

from __future__ import annotations

import contextlib
import copy
import errno
import http.client
import io
import os
import re
import socket
import urllib.error
import urllib.parse
from typing import IO

from .addresses import _origin_of
from .deadlines import _Abort
from .environment import _find_token, _read_ca, _variable
from .logins import _Login
from .messages import _warn
from .pool import _Pool
from .public import Refused
from .sockets import _TRANSPORT_ERRORS, _HttpConnection, _tls_context

_MAX_REDIRECTS = 20


class _StaleConnection(Exception):
    """A reused connection has ended without a response. It may have been dropped while idle, so the node is not to blame."""


class _Response(io.BytesIO):
    """A response that has been read to its end, so that its connection is free."""

    def __init__(self, response: http.client.HTTPResponse) -> None:
        self.status = response.status
        self.headers = response.headers
        try:
            with response:
                super().__init__(response.read())
            self.is_complete = True
        except _TRANSPORT_ERRORS:
            # An error or a redirect is clear even without its body.
            if self.status < 300:
                raise
            self.is_complete = False


class _Http:
    """Sends single requests with the client's token and CA.

    A login's CA signs for one cluster only, so the names in a certificate do not matter then: NAT may hide a node's own.
    A compute-only node is trusted only at the addresses that the user has `named`.
    """

    def __init__(self, token: str | None, ca_file: str | os.PathLike[str] | None, named: list[str]) -> None:
        self._named = set(map(_origin_of, named))
        self.login: _Login | None = None
        # Whether the token is sent only once a node has asked for one.
        self.withholds_token = False
        self._token_file = ""
        if token is None:
            file = _variable("JOBNODE_TOKEN_FILE")
            token = _find_token(file)
            self._token_file = file and os.path.abspath(file)
        self._token = token and token.strip("\ufeff \t\r\n")
        # The error for an invalid header would quote it.
        if self._token and re.search("[^ -~]", self._token):
            raise ValueError("The token has a character that no token has: copy it again.")
        # Keep the content rather than the path: a pickled client may run on another machine.
        self._ca = _read_ca(ca_file) if ca_file else None
        # A bad CA is reported at once.
        _tls_context(self._ca, True)
        self.pool = _Pool()

    @property
    def has_token(self) -> bool:
        return bool(self._token)

    def is_token(self, text: str) -> bool:
        return bool(text) and text == self._token

    def with_login(self, login: _Login, named: list[str]) -> _Http:
        """Returns a copy, so that no request that is under way without TLS gets the login's token."""
        other = copy.copy(self)
        other.login = login
        other._ca = login.ca
        other._named = set(map(_origin_of, named))
        if self._token is None:
            other._token = _find_token(str(login.folder / "token"))
        return other

    def open(
        self, method: str, url: str, headers: dict[str, str], body: IO[bytes] | None, timeout: float, abort: _Abort | None = None,
        may_reuse: bool = False,
    ) -> _Response:
        """Returns the response. The timeout applies per socket operation, so a slow upload does not fail.

        With `may_reuse`, the caller must repeat the request after a `_StaleConnection`.
        Follows the redirects that keep the method. The token goes only to the origin of `url`.
        """
        start = body.tell() if body else 0
        origin, redirects, status, may_send_token = _origin_of(url), 0, 0, True
        while True:
            token = None if self.withholds_token else self._token
            authorization = {"Authorization": f"Bearer {token}"} if token and may_send_token else {}
            response = self._exchange(
                method, url, {**headers, **authorization}, body, timeout, abort, may_reuse, is_named=origin in self._named)
            if response.status < 300:
                return response
            if response.status < 400 and "Location" in response.headers:
                status, redirects = response.status, redirects + 1
                url = _follow(method, url, status, response.headers["Location"], redirects)
                may_send_token = may_send_token and _origin_of(url) == origin
            elif response.status in (401, 403) and token and not may_send_token:
                raise _redirect_error(status, url, "the token is not sent to another origin")
            else:
                if response.status == 401:
                    self.withholds_token = False
                    self._reload_token()
                if response.status != 401 or self._token == token:
                    raise urllib.error.HTTPError(url, response.status, "", response.headers, response)
            if body:
                body.seek(start)

    def ask_anonymously(self, url: str, timeout: float) -> http.client.HTTPMessage:
        """Returns the headers of a GET that has no token, and follows no redirect."""
        headers = {"Accept": "application/json"}
        return self._exchange("GET", url, headers, None, timeout, None, may_reuse=False, is_named=False).headers

    def _exchange(
        self, method: str, url: str, headers: dict[str, str], body: IO[bytes] | None, timeout: float, abort: _Abort | None,
        may_reuse: bool, is_named: bool,
    ) -> _Response:
        # A certificate is checked only once, so the key has all the rules of that check.
        checks_name = not self.login
        key = urllib.parse.urlsplit(url)[:2], self._ca, checks_name, is_named
        reused = self.pool.take(key) if may_reuse else None
        connection = reused or _HttpConnection(url, _tls_context(self._ca, checks_name))
        head = None
        try:
            if reused:
                connection.sock.settimeout(timeout)
            else:
                connection.connect(timeout, abort, is_named)
            with abort.watching(connection.sock) if abort else contextlib.nullcontext():
                head = connection.send(method, url, headers, body)
                response = _Response(head)
            # Some proxies close an idle connection with this status, which may have crossed the request.
            if reused and response.status == 408:
                raise _StaleConnection
        except BaseException as error:
            connection.close()
            if reused and not head and _is_disconnect(error):
                raise _StaleConnection from error
            raise
        # After an error, a load balancer should pick a node anew: this one may be draining, or too old.
        if connection.sock and response.is_complete and response.status < 400 and not (abort and abort.is_set()):
            self.pool.put(key, connection)
        else:
            connection.close()
        return response

    def _reload_token(self) -> None:
        if not self._token_file:
            return
        try:
            self._token = _find_token(self._token_file)
        except (OSError, ValueError) as error:
            _warn(f"the token was refused, and its file cannot be read again: {error}")


def _is_disconnect(error: BaseException) -> bool:
    """TCP's own timeout counts, but not that of a node which has received the request and stays silent."""
    cause = error.reason if isinstance(error, urllib.error.URLError) else error
    return isinstance(cause, OSError) and (cause.errno == errno.ETIMEDOUT or not isinstance(cause, socket.timeout))


def _follow(method: str, url: str, status: int, location: str, redirects: int) -> str:
    """Returns the URL to which a redirect leads, or raises Refused if it must not be followed."""
    try:
        # Headers are decoded as Latin-1.
        location = urllib.parse.urljoin(url, urllib.parse.quote(location, safe="%/:=&?~#+!$,;'@()*[]", encoding="latin-1"))
        scheme, host, _ = _origin_of(location)
    except ValueError:
        scheme, host = "", None
    if scheme not in ("http", "https") or not host or "@" in urllib.parse.urlsplit(location).netloc:
        raise _redirect_error(status, location, "that is not the address of a node")
    if not (status in (307, 308) or (status in (301, 302) and method != "POST") or (status == 303 and method == "GET")):
        raise _redirect_error(status, location, f"a {method} cannot follow that status")
    if redirects > _MAX_REDIRECTS:
        raise _redirect_error(status, location, "the redirects do not end")
    return location


def _redirect_error(status: int, location: str, reason: str) -> Refused:
    return Refused(status, "redirected", (
        f"The request was redirected to {location} (HTTP {status}), but {reason}. Give the client the node's final address."))


def _to_headers(body: IO[bytes] | None, media_type: str, key: str | None, preference: str) -> dict[str, str]:
    headers = {"Accept": "application/json"}
    if body:
        headers["Content-Type"] = media_type
    if isinstance(body, io.BytesIO):
        # Files may grow, so they are sent chunked instead.
        headers["Content-Length"] = str(len(body.getbuffer()) - body.tell())
    if key:
        # http.client encodes headers as Latin-1, but nodes decode them as UTF-8.
        headers["Idempotency-Key"] = key.encode().decode("latin-1")
    if preference:
        headers["Prefer"] = preference
    return headers
