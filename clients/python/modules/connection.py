"""Requests with failover and retries."""

from __future__ import annotations

import copy
import json
import math
import os
import random
import re
import socket
import time
import urllib.error
import urllib.parse
from collections.abc import Callable, Iterable
from concurrent import futures
from typing import IO, Any

from .addresses import _DEFAULT_NODE, _given_url, _split_addresses, _url
from .deadlines import _NO_DEADLINE, _Deadline, _hold, _shared
from .environment import _variable
from .failures import (
    _OutageReport, _is_fault_of_address, _is_final, _is_rejected_certificate, _is_unknown_to_node, _parse_error, _rank,
    _retry_delay, _tls_hint,
)
from .fields import _to_query, _to_time
from .logins import _LoginLookup
from .nodes import _Nodes
from .public import Refused, Unreachable
from .sockets import _CONNECT_SECONDS, _TRANSPORT_ERRORS
from .transport import _Http, _StaleConnection, _to_headers

_DEFAULT_RETRY_SECONDS = 60

# If half of the nodes behind a load balancer are old, one request in two million meets no other within this many repeats.
_OLD_NODE_REPEATS = 20

# The oldest version of a node that this client supports.
_OLDEST = "0.35"


def _release_of(version: str) -> tuple[int, ...]:
    """Returns the major and the minor version, or () if a node has not reported its version yet."""
    return tuple(map(int, re.findall(r"\d+", version)[:2]))


class _Connection:
    """The transport of a `Cluster`: it repeats each request, on one node or another, until there is a final answer."""

    def __init__(
        self, node: str | Iterable[str] | None, token: str | None, ca_file: str | os.PathLike[str] | None,
        retry_timeout: float | None,
    ) -> None:
        node = _variable("JOBNODE_NODE") or None if node is None else node
        ca_file = _variable("JOBNODE_CA") if ca_file is None else ca_file
        self._names = [] if node is None else _split_addresses(node)
        self._has_ca = bool(ca_file)
        names = self._names or [_DEFAULT_NODE]
        http = _Http(token, ca_file, [_url(name, "https") for name in names])
        self._nodes = _Nodes([_given_url(name, self._has_ca, http.has_token) for name in names], http)
        # Why a login is not used, until a request has succeeded without it.
        self._hint = ""
        self._find_login()
        self._has_default_timeout = retry_timeout is None
        self._retry_timeout = _DEFAULT_RETRY_SECONDS if retry_timeout is None else retry_timeout
        self._discover_at = 0.0
        self._is_supported = False
        self._report = _OutageReport()
        # The time of the first failure since any request last succeeded, and the latest error.
        self._outage: tuple[float, Exception] | None = None

    def __getstate__(self) -> dict[str, Any]:
        """Monotonic time is not comparable across machines."""
        return {**vars(self), "_discover_at": 0.0, "_outage": None, "_report": _OutageReport()}

    @property
    def may_outlast_outages(self) -> bool:
        """An address that has never answered may be wrong, and a retry timeout that the user has set is always kept."""
        return self._is_supported and self._has_default_timeout

    def close(self) -> None:
        self._nodes.http.pool.close()

    def status(self, limit: _Deadline) -> dict[str, Any]:
        return dict(self.call("GET", "/status", {}, limit=limit))

    def call(
        self, method: str, path: str, query: dict[str, Any], body: IO[bytes] | None = None, key: str | None = None, *,
        media_type: str = "application/octet-stream", wait: float = 0, limit: _Deadline = _NO_DEADLINE, own_jobs: bool = False,
        is_upkeep: bool = False, parse: Callable[[Any], Any] = json.load, read: Callable[[Any], Any] = lambda response: response,
        prefer: str = "",
    ) -> Any:
        """Retries a request until the retry timeout has passed since its first failure, or until `limit`.

        The first attempt long-polls for `wait` seconds. A repeat does not, or a healthy poll would count as part of the outage.
        Every repeat has a new connection, so that a load balancer can pick another node.
        `read` receives the JSON of a successful response. A Refused that it raises is handled like an error response.
        """
        is_status = path == "/status"
        if not is_status:
            self._discover_if_due(limit)
        headers = _to_headers(body, media_type, key, "own-jobs" if own_jobs else prefer)
        start = body.tell() if body else 0
        repeats, poll_end, retry_end = 0, time.monotonic() + wait, math.inf
        failures: dict[str, Exception] = {}
        attempt = 0
        while True:
            attempt += 1
            # A node that was down could not show that it belongs to a login.
            if self._hint and self._names:
                self._find_login()
            slots = _shared.upkeep if is_upkeep else _shared.requests
            if wait > 0:
                slots = _shared.long_polls
            if body:
                body.seek(start)
            error: Exception
            nodes, node, queued_at = self._nodes, "", time.monotonic()
            try:
                with _hold(slots, limit):
                    if outage := self._find_lasting_outage(queued_at):
                        break
                    node = nodes.choose(limit.at)
                    wait = max(0, min(wait, poll_end - time.monotonic()))
                    parameters = urllib.parse.urlencode({**query, "wait": _to_time(wait)} if wait else query)
                    timeout = min(30 + wait, max(limit.allowance(), wait + limit.min_attempt))
                    url = f"{node}{path}?{parameters}"
                    found = read(parse(nodes.http.open(method, url, headers, body, timeout, limit.abort, may_reuse=attempt == 1)))
                if is_status:
                    self._learn(nodes, node, found)
                else:
                    # A node without a leader has a status too.
                    self._report.end()
                nodes.succeed(node)
                self._hint = ""
                self._outage = None
                return found
            except _StaleConnection:
                if limit.abort:
                    limit.abort.check()
                continue
            except (urllib.error.HTTPError, Refused) as rejection:
                error = rejection if isinstance(rejection, Refused) else _parse_error(rejection)
                may_be_old = not is_status and _is_unknown_to_node(error) and repeats < _OLD_NODE_REPEATS
                if may_be_old and (repeats > 0 or self._is_mostly_upgraded(limit)):
                    repeats += 1
                    continue
                if error.kind == "https-required":
                    # That is a fault of the address, and another one may work.
                    error = ConnectionError(str(error))
                elif self._origin and error.status in (401, 403):
                    error = Refused(error.status, error.kind, f"{error}{self._origin}")
                if _is_final(error):
                    raise error from None
                delay = _retry_delay(None if isinstance(rejection, Refused) else rejection.headers.get("Retry-After"))
            except _TRANSPORT_ERRORS as problem:
                error = problem
                delay = random.uniform(0.1, 0.2)
            # An attempt that the caller has cancelled says nothing about the node.
            if limit.abort:
                limit.abort.check()
            if node and _is_fault_of_address(error, is_hurried=timeout < wait + _CONNECT_SECONDS):
                # Whatever answers next may be another cluster, as after a restore.
                self._discover_at = 0.0
                nodes.fail_over(node, responded=isinstance(error, Refused))
            if limit.has_passed or not node:
                raise TimeoutError(f"The timeout passed before the cluster had answered: {error}")
            self._report_failure(node, error)
            now = time.monotonic()
            self._outage = (self._outage or (now, error))[0], self._explain(node, error)
            wait, retry_end = 0, min(retry_end, now + self._retry_timeout)
            failures = {address: failures[address] for address in failures if address in nodes.given} | {node: error}
            if now >= retry_end:
                raise self._choose_failure(failures)
            limit.sleep(min(delay, retry_end - now))
        raise copy.copy(outage)

    @property
    def _origin(self) -> str:
        """What errors say about a login."""
        login = self._nodes.http.login
        return f" {login.origin if login else self._hint}".rstrip()

    def _find_login(self) -> None:
        http = self._nodes.http
        lookup = _LoginLookup(self._names, self._has_ca, http.is_token)
        login = http.login or lookup.find()
        self._hint = "" if login else lookup.hint
        http.withholds_token = lookup.withholds_token
        if login and not http.login:
            given = [_url(name, "https") for name in self._names or login.nodes]
            self._nodes = _Nodes(given, http.with_login(login, given if self._names or not login.is_of_user else []))

    def _learn(self, nodes: _Nodes, reporter: str, status: dict[str, Any]) -> None:
        if not nodes.learn(reporter, status):
            raise ConnectionError(f"{reporter} belongs to another cluster.")
        login = nodes.http.login
        if login and login.is_of_user:
            login.follow(reporter, status)
            nodes.given = [_url(name, "https") for name in self._names or login.nodes]

    def _choose_failure(self, failures: dict[str, Exception]) -> Exception:
        """Returns the most telling of the addresses' failures, and of equal ones the first."""
        node = max(failures, key=lambda address: _rank(failures[address]))
        return self._explain(node, failures[node])

    def _explain(self, node: str, error: Exception) -> Exception:
        """Returns what a caller gets for the failure of an attempt."""
        if isinstance(error, Refused):
            return error
        reason = error.reason if isinstance(error, urllib.error.URLError) else error
        return Unreachable(self._describe_unreachable(node, error), reason)

    def _describe_unreachable(self, node: str, error: Exception) -> str:
        reason = error.reason if isinstance(error, urllib.error.URLError) else error
        text = f"{node} is unreachable ({reason}).{_tls_hint(reason)}{self._origin}"
        login = self._nodes.http.login
        if login and login.is_of_user:
            text += (" If all its addresses have changed, run 'jobnode login' with an invitation from "
                     "'jobnode invite client NAME --scopes SCOPE,SCOPE'.")
        return text

    def _find_lasting_outage(self, queued_at: float) -> Exception | None:
        """Returns the error of an outage that a request has spent its retry timeout queuing behind.

        Otherwise, thousands of calls to a silent node would each wait for their own timeouts in turn.
        """
        outage = self._outage
        if outage and time.monotonic() - max(outage[0], queued_at) > max(1, self._retry_timeout):
            return outage[1]
        return None

    def _discover_if_due(self, limit: _Deadline) -> None:
        """Concurrent requests share one discovery, and its error. If its caller gives up, the next one takes over."""
        while not self._is_supported or time.monotonic() >= self._discover_at:
            own: futures.Future[bool] = futures.Future()
            discovery = _shared.discoveries.setdefault(self, own)
            if discovery is own:
                self._lead_discovery(own, limit)
                return
            if not limit.wait(lambda seconds: futures.wait([discovery], seconds).done):
                raise TimeoutError("The timeout passed before the cluster had answered.")
            if error := discovery.exception():
                # A caller may add its key to the error.
                raise copy.copy(error)
            if discovery.result():
                return

    def _lead_discovery(self, discovery: futures.Future[bool], limit: _Deadline) -> None:
        try:
            self._discover(limit)
            discovery.set_result(True)
        except (Refused, *_TRANSPORT_ERRORS) as error:
            if not limit.has_passed:
                discovery.set_exception(error)
            raise
        finally:
            del _shared.discoveries[self]
            if not discovery.done():
                discovery.set_result(False)

    def _discover(self, limit: _Deadline) -> None:
        """Learns the nodes' addresses, and raises Refused if one of them is too old."""
        # Membership changes, and a new cluster may not know all of its nodes yet.
        self._discover_at = time.monotonic() + (60 if self._nodes.knows_others else 1)
        for node in self.status(limit)["nodes"]:
            if node.get("alive") and () < _release_of(node["version"]) < _release_of(_OLDEST):
                self._is_supported = False
                raise Refused(501, "node-outdated", (
                    f"{node['apiAddress'] or node['address']} runs jobnode {node['version']}, and this library needs {_OLDEST} "
                    f"or later. Stop all nodes and start them with this library's version, or upgrade the cluster to {_OLDEST}."))
        self._is_supported = True

    def _is_mostly_upgraded(self, limit: _Deadline) -> bool:
        """Whether at least half of the nodes are newer than the oldest, so that a load balancer will soon pick one of them."""
        versions = [version for node in self.status(limit)["nodes"] if (version := _release_of(node.get("version") or ""))]
        return bool(versions) and 2 * versions.count(min(versions)) <= len(versions)

    def _report_failure(self, node: str, error: Exception) -> None:
        """A timeout is reported at once, as is an address that has never answered. A full queue is no outage."""
        if not isinstance(error, Refused):
            is_timeout = isinstance(getattr(error, "reason", error), socket.timeout)
            is_urgent = is_timeout or not self._nodes.has_answered
            self._report.add(self._describe_unreachable(node, error), is_urgent, _is_rejected_certificate(error))
        elif error.status not in (429, 507):
            self._report.add(f"{node}: {error}", is_urgent=False)


class _Scope:
    """Whose jobs a series of reads is about. A node decides "your own, if any" per request, so the first answer is kept."""

    def __init__(self, connection: _Connection, client: str, all_clients: bool) -> None:
        self._connection = connection
        self._client = _to_query(client=client)
        self.is_own: bool | None = False if all_clients or self._client else None

    def get(self, path: str, query: dict[str, str], limit: _Deadline = _NO_DEADLINE) -> Any:
        def parse(response: Any) -> Any:
            found = json.load(response)
            if self.is_own is None:
                self.is_own = "Preference-Applied" in response.headers
            return found

        if self.is_own and not self._client:
            self._client = {"client": self._connection.call("GET", "/caller", {}, limit=limit)["name"]}
        query = {**query, **self._client}
        return self._connection.call("GET", path, query, limit=limit, own_jobs=self.is_own is None, parse=parse)
