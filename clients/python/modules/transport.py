"""One HTTP request, with its token and its redirects."""

from __future__ import annotations

import copy
import functools
import io
import os
import re
import urllib.error
import urllib.parse
import urllib.request
from typing import IO, Any

from .addresses import _origin_of
from .deadlines import _Abort
from .environment import _find_token, _read_ca, _variable
from .logins import _Login
from .messages import _warn
from .public import Refused
from .sockets import _bypasses_proxy, _opener

_SAVED_CONNECT_SECONDS = 5

_MAX_REDIRECTS = 20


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
        _opener(self._ca, True, True)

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
    ) -> Any:
        """Returns the response, on a new connection. The timeout applies per socket operation, so a slow upload does not fail.

        Follows the redirects that keep the method. The token goes only to the origin of `url`.
        """
        start = body.tell() if body else 0
        origin, redirects, status, may_send_token = _origin_of(url), 0, 0, True
        while True:
            token = None if self.withholds_token else self._token
            authorization = {"Authorization": f"Bearer {token}"} if token and may_send_token else {}
            blocks = iter(functools.partial(body.read, 1 << 16), b"") if body else None
            request = urllib.request.Request(url, blocks, {**headers, **authorization}, method=method)
            connect_timeout = min(timeout, _SAVED_CONNECT_SECONDS) if self.login else timeout
            vars(request).update(abort=abort, is_named=origin in self._named, connect_timeout=connect_timeout)
            try:
                return _opener(self._ca, not self.login, _bypasses_proxy(url)).open(request, timeout=timeout)
            except urllib.error.HTTPError as rejection:
                if 300 <= rejection.code < 400 and "Location" in rejection.headers:
                    rejection.close()
                    status, redirects = rejection.code, redirects + 1
                    url = _follow(method, url, status, rejection.headers["Location"], redirects)
                    may_send_token = may_send_token and _origin_of(url) == origin
                elif rejection.code in (401, 403) and token and not may_send_token:
                    rejection.close()
                    raise _redirect_error(status, url, "the token is not sent to another origin") from None
                else:
                    if rejection.code == 401:
                        self.withholds_token = False
                        self._reload_token()
                    if rejection.code != 401 or self._token == token:
                        raise
                    rejection.close()
            if body:
                body.seek(start)

    def _reload_token(self) -> None:
        if not self._token_file:
            return
        try:
            self._token = _find_token(self._token_file)
        except (OSError, ValueError) as error:
            _warn(f"the token was refused, and its file cannot be read again: {error}")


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
