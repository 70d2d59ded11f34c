"""Iterated SHA-512 and SHA-256 on a jobnode cluster. One file, standard library only, Python 3.9 and later.

    import jobnode

    cluster = jobnode.Cluster("10.0.0.1:5000")
    job = cluster.enqueue(b"some bytes", iterations="5M", name="first")
    print(cluster.wait(job).result)

If a node fails, the client retries on another one with the same idempotency key, so every job is enqueued exactly once
and no result is lost. `results` uses leases: whatever a crashed consumer left unacknowledged is redelivered.
"""

from __future__ import annotations

import base64
import contextlib
import email.utils
import errno
import functools
import hashlib
import http.client
import io
import ipaddress
import itertools
import json
import logging
import math
import os
import queue
import random
import re
import socket
import ssl
import stat
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sized
from concurrent import futures
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Union

__all__ = ["Batch", "Change", "Cluster", "Data", "EnqueueError", "IncompleteBatch", "Job", "Refused", "Result", "Sender"]

Data = Union[bytes, bytearray, memoryview, str, os.PathLike[str], IO[Any], Iterator[bytes]]
_AnyPath = Union[str, bytes, os.PathLike[str]]

# Up to this size, handing data to a thread costs more than hashing it, and `enqueue` sends text and bytes as they are.
_TINY_BYTES = 16 << 10

# Up to this size, a job is read into memory. Idempotency keys depend on this limit: see _JobKeys.
_SMALL_BYTES = 1 << 20

# A request is sent on reaching either limit. The second one bounds the content that is kept because it must be uploaded.
_CHUNK_JOBS = 1000
_CHUNK_BYTES = 16 << 20

_MAX_NAME_BYTES = 255
_SHORTENED = "␛…"

# Control characters, bytes that are not UTF-8 (as surrogates), and the escape character itself.
_NEEDS_ESCAPE = re.compile(r"[\x00-\x1f\x7f-\x9f\udc80-\udcff␛]")

# A request selects at most this many jobs by ID.
_MAX_IDS = 100

_DEFAULT_HASH = "sha512"

# A probe asks an address for its status, before the client moves there.
_PROBE_SECONDS = 2
_MAX_PROBES = 8

# How often a client that is on a discovered address probes the given ones.
_RETURN_SECONDS = 30

# If half of the nodes behind a load balancer are old, one request in two million meets no other within this many repeats.
_OLD_NODE_REPEATS = 20

# From this delivery on, a result that fails again is held back, so that the results behind it get their turn.
_SUSPECT_DELIVERIES = 3

# The versions that this client does not support: those before 0.14.
_OUTDATED = re.compile(r"0\.(\d|1[0-3])\.")

# The default of a filter. It is not None, so that client=os.environ.get("UNSET") is an error rather than "everybody".
_UNSET: Any = ...

_log = logging.getLogger("jobnode")

# Control characters, line separators and Unicode's Bidi_Control characters.
_UNPRINTABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")

# The node is down, or the connection broke.
_TRANSPORT_ERRORS = (OSError, http.client.HTTPException, json.JSONDecodeError, UnicodeDecodeError)

# A value that is quoted, followed by a comment, or both. Docker passes on the lines of an env file verbatim.
_WRAPPED = re.compile(r"""(["'])(.*?)\1(?:\s+#(?:\s.*)?)?|(.+?)\s+#(?:\s.*)?""", re.DOTALL)

# The token of a line, which may be a whole header or a line of the node's token file.
_TOKEN = re.compile(r"""(?:(?:authorization:\s*)?bearer\s+)?["']?([\w.~+/=-]+)["']?(?!\S)""", re.IGNORECASE | re.ASCII)

# A user or password, in an address without its scheme. A password may contain a slash, unless it looks like a port.
_CREDENTIALS = re.compile(r"(?:[^/]*|[^/\[]*:(?!\d+/).*)@")

# host[:port][/path]
_ADDRESS = re.compile(
    r"(\[.+]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(/.*)?", re.IGNORECASE)


class Refused(Exception):
    """The cluster rejected a request. `kind` is the stable problem type ("iterations-invalid"); the message says what to do."""

    def __init__(self, status: int, kind: str, detail: str) -> None:
        super().__init__(_printable(detail))
        self.status = status
        self.kind = kind

    def __reduce__(self) -> tuple[Any, ...]:
        """Makes the exception picklable. Otherwise, raising it in a worker would break a multiprocessing pool."""
        return type(self), (self.status, self.kind, str(self))


class EnqueueError(Exception):
    """`enqueue_many` or `enqueue_files` could not enqueue everything; `__cause__` is the underlying error.

    `ids` has one entry per job read so far: its ID, or None if the cluster has not acknowledged it. `unreadable` has an error
    for each path that `enqueue_files` could not read.
    """

    def __init__(self, message: str, ids: list[str | None], unreadable: Iterable[OSError] = ()) -> None:
        super().__init__(_printable(message))
        self.ids = ids
        self.unreadable = list(unreadable)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.ids, self.unreadable)


class IncompleteBatch(Exception):
    """A batch lacks jobs or results; the message says which.

    From `batch_results`, `results` are those that exist, and `missing` the IDs of the listed jobs that have none.
    """

    def __init__(self, message: str, results: Iterable[Result] = (), missing: Iterable[str] = ()) -> None:
        super().__init__(_printable(message))
        self.results = list(results)
        self.missing = list(missing)


@dataclass(frozen=True)
class Result:
    """A job's result. `result` has 128 hexadecimal digits if `hash` is sha512, and 64 if it is sha256.

    `deliveries` is the number of leased deliveries, including this one, or None if this pull had no lease.
    """

    id: str
    result: str
    iterations: int
    name: str | None
    deliveries: int | None = None
    hash: str = _DEFAULT_HASH

    def sum_line(self) -> bytes:
        """Returns the line that sha512sum or sha256sum would print, with its newline. Bytes, as file names need not be text."""
        name = re.sub("␛([0-9A-F]{2})".encode(), lambda escape: bytes([int(escape[1], 16)]), (self.name or self.id).encode())
        quoted = name.replace(b"\\", b"\\\\").replace(b"\n", b"\\n").replace(b"\r", b"\\r")
        return b"%s%s  %s\n" % (b"" if quoted == name else b"\\", self.result.encode(), b"./-" if name == b"-" else quoted)


@dataclass(frozen=True)
class Job:
    """The current state of a job: pending, running, completed, pulled or cancelled. `progress` goes from 0 to 1.

    `eta_seconds` estimates the time to completion, and `starts_in_seconds` the time until a pending job starts. A job is
    `superseded` if a later run has taken it off its batch's list."""

    id: str
    state: str
    progress: float
    result: str | None
    name: str | None
    batch: str | None
    eta_seconds: float | None = None
    starts_in_seconds: float | None = None
    paused: bool = False
    client: str | None = None
    hash: str = _DEFAULT_HASH
    superseded: bool = False


@dataclass(frozen=True)
class Sender:
    """A client that has more jobs to send to a batch: `files` in all, or 0 if unknown. If it has `stopped`, they are missing."""

    client: str
    source: str
    files: int
    stopped: bool


@dataclass(frozen=True)
class Batch:
    """A batch, or one client's part of it. `state` is running, paused, sending, incomplete, done or cancelled.

    `pending` counts all unfinished jobs, including the `paused` ones. `expired` counts results that nobody pulled in time.
    `progress` goes from 0 to 1. No figure but `superseded` counts the jobs that a later run has taken off the list.
    """

    name: str
    state: str
    owners: tuple[str, ...]
    total: int
    pending: int
    paused: int
    completed: int
    pulled: int
    cancelled: int
    expired: int
    progress: float
    eta_seconds: float | None
    senders: tuple[Sender, ...] = ()
    superseded: int = 0


@dataclass(frozen=True)
class Change:
    """The outcome of a bulk action: how many `jobs` it changed, or would change. If none, `detail` says why."""

    jobs: int
    detail: str
    dry_run_id: str | None = None


class _Http:
    """Sends single requests with the client's token and CA."""

    def __init__(self, token: str | None, ca_file: str | os.PathLike[str] | None) -> None:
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
        self._ca = _read_text(ca_file).encode("ascii", "ignore").decode() if ca_file else None
        _opener(self._ca, True)

    def open(self, method: str, url: str, headers: dict[str, str], body: IO[bytes] | None, timeout: float) -> Any:
        """Returns the response, on a new connection. The timeout applies per socket operation, so a slow upload does not fail."""
        start = body.tell() if body else 0
        while True:
            token = self._token
            authorization = {"Authorization": f"Bearer {token}"} if token else {}
            blocks = iter(functools.partial(body.read, 1 << 16), b"") if body else None
            request = urllib.request.Request(url, blocks, {**headers, **authorization}, method=method)
            try:
                return _opener(self._ca, _bypasses_proxy(url)).open(request, timeout=timeout)
            except urllib.error.HTTPError as rejection:
                if rejection.code == 401:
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


class _Nodes:
    """Chooses the address for the next request. The `given` addresses come first, and define the cluster.

    Another cluster may listen at a discovered address, as when the given one is a tunnel. So the client moves there only after a
    probe has found a node ID that it knows. Threads share this state without a lock, so collections are replaced, not changed.
    """

    def __init__(self, given: list[str], http: _Http) -> None:
        self.given = given
        self.discovered: list[str] = []
        self._http = http
        self._current = given[0]
        self._ids: frozenset[str] = frozenset()
        self._foreign: frozenset[str] = frozenset()
        # The addresses that have failed in this round, and whether any has since the last success.
        self._failed: frozenset[str] = frozenset()
        self._is_failing = False
        self._search: threading.Thread | None = None
        self._awaits_search = False
        self._return_at = 0.0

    def __getstate__(self) -> dict[str, Any]:
        """A copy starts at the given addresses: on another machine, a discovered one may lead elsewhere."""
        return {**vars(self), "_current": self.given[0], "_failed": frozenset(), "_search": None, "_return_at": 0.0}

    @property
    def has_answered(self) -> bool:
        return bool(self._ids)

    def choose(self, limit: float) -> str:
        if self._search and self._awaits_search:
            self._search.join(min(3 * _PROBE_SECONDS + 1, limit - time.monotonic()))
        if self._current not in self.given and time.monotonic() >= self._return_at:
            self._return_at = time.monotonic() + _RETURN_SECONDS
            _start_probe(self._return_to_given)
        return self._current

    def learn(self, reporter: str, status: dict[str, Any]) -> bool:
        """Adopts the nodes in a status. Returns False instead if it comes from a discovered address in another cluster."""
        members = status["nodes"]
        ids = frozenset(node["id"] for node in [status.get("node", {}), *members] if node.get("id"))
        is_same_cluster = not ids.isdisjoint(self._ids)
        if not is_same_cluster and reporter not in self.given:
            if reporter not in self._foreign:
                self._foreign |= {reporter}
                _warn(f"{reporter} belongs to another cluster, so it is not used.")
            return False
        addresses = [_url(node["apiAddress"], reporter.split("://")[0]) for node in members if node["apiAddress"]]
        # A node without a leader, or a new leader, may not know every node yet.
        is_partial = not status.get("leader") or len(addresses) < len(members)
        if is_same_cluster and is_partial:
            ids |= self._ids
            addresses += self.discovered
        self._ids = ids
        self.discovered = [address for address in dict.fromkeys(addresses) if address not in self.given]
        return True

    def succeed(self, node: str) -> None:
        if node == self._current:
            self._failed = frozenset()
            self._is_failing = False

    def fail_over(self, failed: str, responded: bool) -> None:
        """Moves on from an address, unless another thread already has."""
        if failed != self._current:
            return
        self._is_failing = True
        self._failed |= {failed}
        was_given = failed in self.given
        untried = [node for node in self.given if node not in self._failed]
        if was_given and untried:
            self._current = untried[0]
            return
        self._failed = self._failed.difference(self.given)
        if was_given:
            self._current = self.given[0]
        # What responds may be a load balancer, whose nodes are out of reach. It is retried while they are probed.
        self._awaits_search = not (was_given and responded)
        is_searching = self._search and self._search.is_alive()
        if not is_searching and (self.discovered or not was_given):
            self._search = _start_probe(lambda: self._move(was_given))

    def _move(self, was_given: bool) -> None:
        found = None if was_given else self._find(self.given)
        found = found or self._find([node for node in self.discovered if node not in self._failed])
        if not found:
            tried = [node for node in self.discovered if node in self._failed]
            self._failed = self._failed.difference(tried)
            found = self._find(tried)
        if self._is_failing and (found or not was_given):
            self._return_at = time.monotonic() + _RETURN_SECONDS
            self._current = found or self.given[0]

    def _return_to_given(self) -> None:
        if found := self._find(self.given):
            self._current = found

    def _find(self, addresses: list[str]) -> str | None:
        """Probes some of the addresses at once, and returns the first that may be used."""
        sample = random.sample(addresses, min(len(addresses), _MAX_PROBES))
        answers: queue.SimpleQueue[str | None] = queue.SimpleQueue()
        for node in sample:
            _start_probe(functools.partial(self._probe, node, answers))
        with contextlib.suppress(queue.Empty):
            for _ in sample:
                if found := answers.get(timeout=_PROBE_SECONDS):
                    return found
        return None

    def _probe(self, node: str, answers: queue.SimpleQueue[str | None]) -> None:
        try:
            with self._http.open("GET", f"{node}/status", {"Accept": "application/json"}, None, _PROBE_SECONDS) as response:
                is_usable = self.learn(node, json.load(response))
        except (*_TRANSPORT_ERRORS, AttributeError, LookupError, TypeError, ValueError):
            # Nothing listens there, or something other than a node does.
            is_usable = False
        answers.put(node if is_usable else None)


class _Connection:
    """The transport of a `Cluster`: it repeats each request, on one node or another, until there is a final answer."""

    def __init__(
        self, node: str | Iterable[str] | None, token: str | None, ca_file: str | os.PathLike[str] | None, retry_timeout: float,
    ) -> None:
        node = _variable("JOBNODE_NODE") or "127.0.0.1:5000" if node is None else node
        ca_file = _variable("JOBNODE_CA") if ca_file is None else ca_file
        names = re.split(r"[\s,\ufeff]+", node if isinstance(node, str) else " ".join(node))
        # Before any other check, whose error would quote a part of the password.
        if any(_CREDENTIALS.match(re.sub(r"^\w+://", "", name)) for name in names):
            raise ValueError("A node's address cannot have a user or password: remove them, and pass a token.")
        given = [_url(name, "https" if ca_file else "http") for name in names if name]
        if not given:
            raise ValueError("The node address is empty: specify one, such as 127.0.0.1:5000.")
        self._http = _Http(token, ca_file)
        self._nodes = _Nodes(given, self._http)
        self._retry_timeout = retry_timeout
        self._discover_at = 0.0
        self._is_supported = False
        self._has_warned = False

    def __getstate__(self) -> dict[str, Any]:
        """Monotonic time is not comparable across machines."""
        return {**vars(self), "_discover_at": 0.0}

    def status(self, limit: float) -> dict[str, Any]:
        return dict(self.call("GET", "/status", {}, limit=limit))

    def call(
        self, method: str, path: str, query: dict[str, Any], body: IO[bytes] | None = None, key: str | None = None, *,
        media_type: str = "application/octet-stream", wait: float = 0, limit: float = math.inf, own_jobs: bool = False,
        parse: Callable[[Any], Any] = json.load, read: Callable[[Any], Any] = lambda response: response,
    ) -> Any:
        """Retries a request until the retry timeout expires or the deadline `limit` (monotonic time) passes.

        `read` receives the JSON of a successful response. A Refused that it raises is handled like an error response.
        """
        end = min(limit, time.monotonic() + wait + self._retry_timeout)
        is_status = path == "/status"
        if not is_status:
            self._discover_if_due(limit)
        target = f"{path}?{urllib.parse.urlencode(query)}"
        headers = _to_headers(body, media_type, key, own_jobs)
        start = body.tell() if body else 0
        repeats = 0
        while True:
            node = self._nodes.choose(limit)
            if body:
                body.seek(start)
            error: Exception
            try:
                timeout = min(30 + wait, max(0.1, limit - time.monotonic()))
                with self._http.open(method, node + target, headers, body, timeout) as response:
                    found = read(parse(response))
                if is_status and not self._nodes.learn(node, found):
                    raise ConnectionError(f"{node} belongs to another cluster.")
                self._nodes.succeed(node)
                return found
            except (urllib.error.HTTPError, Refused) as rejection:
                error = rejection if isinstance(rejection, Refused) else _parse_error(rejection)
                may_be_old = not is_status and _is_unknown_to_node(error) and repeats < _OLD_NODE_REPEATS
                if may_be_old and (repeats > 0 or self._is_mostly_upgraded(limit)):
                    repeats += 1
                    continue
                if not _is_transient(error.status):
                    raise error from None
                delay = _retry_delay(None if isinstance(rejection, Refused) else rejection.headers.get("Retry-After"))
            except _TRANSPORT_ERRORS as problem:
                error = problem
                delay = random.uniform(0.1, 0.2)
                self._warn_if_never_reached(node, problem)
            # Backpressure is no fault of the address.
            is_backpressure = isinstance(error, Refused) and error.status == 429
            if not is_backpressure:
                # Whatever answers next may be another cluster, as after a restore.
                self._discover_at = 0.0
            if time.monotonic() > end:
                raise TimeoutError(f"The cluster did not respond in time: {error}") if end == limit else error
            if not is_backpressure:
                self._nodes.fail_over(node, responded=isinstance(error, Refused))
            time.sleep(max(0, min(delay, end - time.monotonic())))

    def _discover_if_due(self, limit: float) -> None:
        """Learns the nodes' addresses, and raises Refused if one of them is too old."""
        if self._is_supported and time.monotonic() < self._discover_at:
            return
        # Membership changes, and a new cluster may not know all of its nodes yet.
        knows_others = len(self._nodes.given) + len(self._nodes.discovered) > 1
        self._discover_at = time.monotonic() + (60 if knows_others else 1)
        for node in self.status(limit)["nodes"]:
            if node.get("alive") and _OUTDATED.match(node["version"]):
                self._is_supported = False
                raise Refused(501, "node-outdated", (
                    f"{node['apiAddress'] or node['address']} runs jobnode {node['version']}, and this library needs 0.14 or "
                    "later. Stop all nodes and start them with this library's version, or upgrade the cluster to 0.16 first."))
        self._is_supported = True

    def _is_mostly_upgraded(self, limit: float) -> bool:
        """Whether at least half of the nodes are newer than the oldest, so that a load balancer will soon pick one of them."""
        found = [re.match(r"(\d+)\.(\d+)", node.get("version") or "") for node in self.status(limit)["nodes"]]
        versions = [(int(version[1]), int(version[2])) for version in found if version]
        return bool(versions) and 2 * versions.count(min(versions)) <= len(versions)

    def _warn_if_never_reached(self, node: str, error: Exception) -> None:
        if not self._nodes.has_answered and not self._has_warned:
            self._has_warned = True
            reason = getattr(error, "reason", error)
            _warn(f"{node} is unreachable ({reason}).{_tls_hint(reason)} Retrying.")


class _Scope:
    """Whose jobs a series of reads is about. A node decides "your own, if any" per request, so the first answer is kept."""

    def __init__(self, connection: _Connection, client: str, all_clients: bool) -> None:
        self._connection = connection
        self._client = _to_query(client=client)
        self.is_own: bool | None = False if all_clients or self._client else None

    def get(self, path: str, query: dict[str, str], limit: float = math.inf) -> Any:
        def parse(response: Any) -> Any:
            found = json.load(response)
            if self.is_own is None:
                self.is_own = "Preference-Applied" in response.headers
            return found

        if self.is_own and not self._client:
            self._client = {"client": self._connection.call("GET", "/caller", {}, limit=limit)["name"]}
        query = {**query, **self._client}
        return self._connection.call("GET", path, query, limit=limit, own_jobs=self.is_own is None, parse=parse)


class Cluster:
    """A client for one cluster.

    `node` is one or more nodes, as "host:port" or URL, from which the client discovers the others; or a load balancer.
    `token` is an API token, and `ca_file` the certificate of a private CA, which also makes HTTPS the default.
    Where these are None, they come from JOBNODE_NODE, JOBNODE_TOKEN_FILE or JOBNODE_TOKEN, and JOBNODE_CA, as in the CLI.
    `retry_timeout` is how many seconds to keep retrying a request before raising an error; `patience` is its old name.
    The client is thread-safe, and can be pickled for use in other processes.
    """

    def __init__(
        self, node: str | Iterable[str] | None = None, *, token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None, retry_timeout: float = 60, patience: float | None = None,
    ) -> None:
        if patience is not None:
            warnings.warn("patience is now called retry_timeout.", PendingDeprecationWarning, stacklevel=2)
            retry_timeout = patience
        self._connection = _Connection(node, token, ca_file, retry_timeout)
        # Keys of failed pulls that may have removed results, by process ID, batch and client.
        self._unresolved_pulls: dict[tuple[int, str, str | None], list[str]] = {}
        # Sources of failed `enqueue_many` calls without a key, by process ID and batch.
        self._stopped_sources: dict[tuple[int, str | None], list[str]] = {}

    def __getstate__(self) -> dict[str, Any]:
        """Drops per-process state when pickling."""
        return {**vars(self), "_unresolved_pulls": {}, "_stopped_sources": {}}

    def enqueue(
        self, data: Data, iterations: int | str, *, name: str | None = "", batch: str | None = "", priority: int = 0,
        key: str | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
    ) -> str:
        """Enqueues a job and returns its ID. Repeating the call with the same `key`, even after a restart, creates no duplicate.

        `data` is text or bytes, or for data of any size, a `pathlib.Path`, an open file or a generator of bytes.
        Only its digest is sent, except for short text and bytes.
        With `proof`, the cluster keeps the job's checkpoints, which the `proof` method returns. `hash` is sha512 or sha256.
        """
        settings, key = _to_settings(iterations, batch, priority, proof, hash), key or str(uuid.uuid4())
        if isinstance(data, (str, bytes, bytearray)) and len(data) <= _TINY_BYTES:
            return _upload(self._connection, data, {**settings, "name": name or ""}, key)
        # As a header, which is how uploads send it, the key loses surrounding white space.
        trimmed = key.strip(" \t")
        with _Submission(self._connection, settings, lambda index, size: trimmed) as submission:
            submission.add(name or "", data, is_stable=False)
        return str(submission.ids[0])

    def enqueue_many(
        self, jobs: Iterable[Data | tuple[str, Data]] | Mapping[str, Data], iterations: int | str, *,
        batch: str | None = "", priority: int = 0, key: str | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
    ) -> list[str]:
        """Enqueues many jobs and returns their IDs in input order. Much faster than calling `enqueue` in a loop.

        Each job is data as for `enqueue`, or a (name, data) pair. For a path, the name defaults to the file name.
        The first failure raises EnqueueError. Repeating the call with the same jobs and `key` creates only the missing ones.

        After a failure, the `batch` is incomplete until a call with the same `key` succeeds. Without a key, that is this
        client's next call for the batch.
        """
        if isinstance(jobs, (str, bytes, bytearray, memoryview, os.PathLike)):
            raise TypeError("enqueue_many takes a collection of jobs, such as a list or Path.iterdir(). For one, use enqueue.")
        # A generator may change a file once it is resumed.
        is_stable = isinstance(jobs, (list, tuple, set, dict))
        run = uuid.uuid4().hex
        keys = _JobKeys(self._connection, key).next if key else lambda index, size: f"{run}-{index}"
        submission = _Submission(self._connection, _to_settings(iterations, batch, priority, proof, hash), keys)
        source = f"enqueue_many with key {_short_hash(key)}" if key else f"enqueue_many without a key ({run[:12]})"
        slot, is_new = (os.getpid(), batch), not key
        if not key:
            with contextlib.suppress(LookupError):
                source, is_new = self._stopped_sources[slot].pop(), False
        sender = _SenderLease(self._connection, batch, source)
        try:
            sender.start(len(jobs) if isinstance(jobs, Sized) else 0)
            with submission:
                for job in jobs.items() if isinstance(jobs, Mapping) else jobs:
                    name, data = job if isinstance(job, tuple) else (_name_of(job), job)
                    submission.add(_to_name(name or ""), data, is_stable)
            sender.finish()
        except BaseException as error:
            # A call that cannot be resumed and has created nothing should leave no trace in the batch.
            is_void = is_new and not any(submission.ids)
            sender.stop(withdraw=is_void)
            if batch and not key and not is_void:
                self._stopped_sources.setdefault(slot, []).append(source)
            if isinstance(error, Exception):
                raise submission.stopped_by(error) from error
            raise
        return [job for job in submission.ids if job]

    def enqueue_files(
        self, paths: _AnyPath | Iterable[_AnyPath], iterations: int | str, *, batch: str | None = "", priority: int = 0,
        proof: bool = False, hash: str = _DEFAULT_HASH, exclude: _AnyPath | Iterable[_AnyPath] = (), replace: bool = False,
    ) -> list[str]:
        """Enqueues files, and directories recursively in sorted order, as `jobnode enqueue` does. Returns the IDs in that order.

        A job is named after its path as given. Repeating the call creates jobs only for files that are new or have changed. Once
        it succeeds, the `batch` lists these paths as it has sent them, and the other jobs of earlier calls are superseded.
        With `replace`, so are all your other jobs in the batch. If a folder has no files but the batch lists earlier ones, as
        when its disk is not mounted, EnqueueError is raised.

        `exclude` leaves out files and directories by name, or by whole path if a pattern has a slash. Only * and ? are special.
        Symbolic links within directories are skipped with a warning. A file that cannot be read does not stop the others, but
        then EnqueueError is raised, and the `batch` is incomplete until a call with the same paths succeeds.
        """
        inputs = _InputFiles(_to_paths(paths), _to_paths(exclude))
        if replace and not (batch and inputs.source):
            raise ValueError("replace needs a batch, and at least one path to send to it.")
        if batch and not inputs.files and not inputs.errors:
            _warn(f"there are no files to send, so batch {batch} stays as it is.")
        if not inputs.source:
            return []
        submission = _Submission(self._connection, _to_settings(iterations, batch, priority, proof, hash), None)
        errors = submission.unreadable = inputs.errors
        sender = _SenderLease(self._connection, batch, inputs.source)
        summary = "Stopped after {}"
        try:
            submission.origin = sender.start(len({path for _, path in inputs.files}), is_run=True, replace=replace)
            with submission:
                for file, path in inputs.files:
                    submission.add(_to_name(file), _RawPath(file), is_stable=True, path=_escape(path))
            if not errors:
                summary = "Enqueued {}, but could not finish the run"
                if batch and inputs.list_source != inputs.source:
                    # Up to 0.17, a wildcard's sender was named after its paths.
                    self._connection.call("DELETE", "/senders", {"batch": batch, "source": inputs.list_source})
                _report_run(sender.finish(), batch)
                return [job for job in submission.ids if job]
        except Exception as error:
            raise submission.stopped_by(error, summary) from error
        finally:
            sender.stop()
        reasons = _enumerate([f"{_escape(os.fsencode(error.filename))} ({error.strerror})" for error in errors])
        message = (f"Could not read {reasons}. Enqueued {_count(sum(map(bool, submission.ids)), 'other file')}. "
                   "Repeat the call once the rest can be read, or with exclude to leave it out.")
        raise EnqueueError(message, submission.ids, errors) from errors[0]

    def pull(
        self, top: int = 100, *, batch: str = "", lease: float | None = None, wait: float = 0, key: str | None = None,
        client: str = _UNSET,
    ) -> list[Result]:
        """Pulls completed results, oldest first. If there are none, long-polls for up to `wait` seconds.

        Takes the results of any client, unless `client` names one.

        With a `lease`, results that are not acknowledged within that many seconds are redelivered. To renew the lease, pull
        again with the same `key`, which returns the results still held.

        A failed pull without a lease may already have removed results. The next pull of the same batch returns them, as does
        a pull from any process with the exception's `key` attribute.
        """
        source = {"batch": batch, **_to_query(client=client)}
        if key or lease is not None:
            return self._pull(top, source, lease, wait, key or _new_pull_key())
        slot = os.getpid(), batch, source.get("client")
        while True:
            try:
                key, is_retry = self._unresolved_pulls[slot].pop(), True
            except LookupError:
                key, is_retry = _new_pull_key(), False
            try:
                found = self._pull(top, source, None, 0 if is_retry else wait, key)
            except BaseException as error:
                self._unresolved_pulls.setdefault(slot, []).append(key)
                vars(error)["key"] = key
                raise
            if found or not is_retry:
                return found

    def ack(self, ids: str | Iterable[str]) -> list[str]:
        """Acknowledges leased results, so that they are not redelivered.

        Returns the IDs, omitting those that are unknown or were already acknowledged.
        """
        ids = [ids] if isinstance(ids, str) else list(ids)
        done: list[str] = []
        for begin in range(0, len(ids), 4096):
            done += self._ack(ids[begin:begin + 4096])
        return done

    def results(self, count: int, *, batch: str = "", lease: float = 60, client: str = _UNSET) -> Iterator[Result]:
        """Waits for `count` results, and yields them as they complete.

        Logs a warning if results may never come: the `batch` is paused, a sender has stopped, or jobs were cancelled and none
        is left. The loop keeps waiting, because more jobs may be enqueued.

        A result counts as processed when the loop asks for the next one. Processed results are acknowledged together: between two
        results about once a second, before each pull, and when the loop ends. If the process dies, the unacknowledged ones are
        redelivered after `lease` seconds. After a `break`, the current one is redelivered in a second, so `ack` it first.

        A result that keeps coming back is named in a warning, and held back for longer each time, so that others get their turn.
        """
        process, held = os.getpid(), _LeasedResults(self, batch, client, lease)
        try:
            while count > 0:
                if os.getpid() != process:
                    # Results pulled before a fork belong to the parent.
                    process, held = os.getpid(), _LeasedResults(self, batch, client, lease)
                result = held.next(count)
                # Acknowledge the last result even if the generator is never resumed, as in next(cluster.results(1)).
                is_finished = count == 1
                try:
                    yield result
                    is_finished = True
                finally:
                    if is_finished and os.getpid() == process:
                        held.finish(result)
                count -= 1
        finally:
            if os.getpid() == process:
                held.close()

    def read(self, job: str) -> Job:
        """Returns a job's state without pulling its result."""
        return self._job(job, 0)

    def wait(self, job: str, timeout: float | None = None) -> Job:
        """Waits until the job is finished. If that takes longer than `timeout` seconds, raises TimeoutError.

        Logs a warning if the job is paused.
        """
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        # The first poll is short, so that a pause is reported early.
        poll, was_paused = 2, False
        while True:
            left = max(0, end - time.monotonic())
            found = self._job(job, min(poll, left), end + 1)
            if found.state not in ("pending", "running"):
                return found
            if found.paused and not was_paused:
                _warn_of_pause(f"job {job}")
            if left == 0:
                raise TimeoutError(f"The job is still {found.state} after {timeout} s. Wait for it again, or cancel it.")
            poll, was_paused = 20, found.paused

    def proof(self, job: str) -> str:
        """Returns the proof of a completed job that was enqueued with `proof=True`, as `jobnode verify --proof-file` reads it."""
        path = f"/jobs/{urllib.parse.quote(job)}/proof"
        return str(self._connection.call("GET", path, {}, parse=lambda body: body.read().decode()))

    def jobs(
        self, *, batch: str = _UNSET, search: str = _UNSET, state: str = _UNSET, client: str = _UNSET, all_clients: bool = False,
    ) -> Iterator[Job]:
        """Lists the caller's jobs, or those of `client` or `all_clients`. The other filters are those of `cancel_jobs`."""
        query = _to_query(batch=batch, search=search, state=state, limit=1000)
        for page in self._pages("/jobs", query, _Scope(self._connection, client, all_clients)):
            yield from map(_to_job, page["jobs"])

    def batches(self, *, client: str = _UNSET, all_clients: bool = False) -> list[Batch]:
        """Lists the caller's batches, or those of `client` or `all_clients`, sorted by name."""
        return self._list_batches({}, _Scope(self._connection, client, all_clients), math.inf)

    def batch(self, name: str, *, client: str = _UNSET, all_clients: bool = False) -> Batch:
        """Returns the caller's part of a batch, or that of `client` or `all_clients`. An unknown batch raises Refused."""
        return self._batch(name, _Scope(self._connection, client, all_clients), math.inf)

    def wait_batch(
        self, name: str, timeout: float | None = None, *, on_progress: Callable[[Batch], object] | None = None,
        client: str = _UNSET, all_clients: bool = False,
    ) -> Batch:
        """Waits until `batch(name)` has no unfinished jobs and no senders. Check its `cancelled`: those jobs have no result.

        Raises IncompleteBatch if a sender has stopped, and TimeoutError after `timeout` seconds. Logs a warning if the batch is
        paused. `on_progress` is called with the batch at least every two seconds; an exception from it ends the wait.
        """
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        delay, was_paused, scope = 0.05, False, _Scope(self._connection, client, all_clients)
        while True:
            found = self._batch(name, scope, end + 1)
            if on_progress:
                on_progress(found)
            if found.state == "incomplete":
                raise IncompleteBatch(_describe_incomplete(found))
            if found.pending == 0 and not found.senders:
                return found
            if found.state == "paused" and not was_paused:
                _warn_of_pause(f"batch {name}")
            left = end - time.monotonic()
            if left <= 0:
                raise TimeoutError(f"Batch {name} is still {found.state} after {timeout} s. Wait for it again, or cancel it.")
            time.sleep(min(delay, left))
            delay, was_paused = min(2, 1.5 * delay), found.state == "paused"

    def batch_results(self, name: str, *, pull: bool = False, client: str = _UNSET, all_clients: bool = False) -> list[Result]:
        """Returns every result of `batch(name)` in the order sent, pulled or not. It does not wait, and can be repeated.

        Raises IncompleteBatch unless the list is complete. Otherwise, `pull` also takes the results out of the queue, and the
        superseded ones with them. Logs a warning if a name has different results or was shortened, if the list mixes runs of the
        same paths, and if other clients have jobs in the batch.
        """
        scope = _Scope(self._connection, client, all_clients)
        pages = list(self._pages("/results", _to_query(batch=name), scope))
        jobs, expired = [job for page in pages for job in page["jobs"]], pages[-1]["expired"]
        results = [_to_result(job) for job in jobs if job["result"]]
        _warn_of_names(results)
        if pages[-1].get("mixed"):
            _warn("the list mixes several runs of the same paths, so it may have a file twice, or one that has been deleted. "
                  "For a list of one run, call enqueue_files with all its paths and replace=True.")
        # Without a token, a client is its address. If that changes, `enqueue_many` leaves its jobs with two clients.
        whole = self.batch(name, all_clients=True) if scope.is_own else None
        if whole and len(whole.owners) > 1 and whole.total > len(jobs) + expired:
            _warn(f"this list has only your part of batch {name}, which has jobs of {_enumerate(list(whole.owners))}. "
                  "To include all, for example because your address has changed, pass all_clients=True.")
        missing = [job for job in jobs if not job["result"]]
        # The sender of a list that has changed is a placeholder for older clients.
        gaps = [] if pages[-1].get("changed") else [_describe_sender(sender) for sender in _to_senders(pages[-1])]
        for is_cancelled, state in (False, "unfinished"), (True, "cancelled"):
            if names := [job["name"] or job["id"] for job in missing if (job["state"] == "cancelled") == is_cancelled]:
                gaps.append(f"{_count(len(names), state + ' job')}: {_enumerate(names)}.")
        if expired:
            gaps.append(f"{_count(expired, 'job')} expired.")
        if expired or any(job["state"] == "cancelled" for job in missing):
            gaps.append("To replace lost jobs, send their files again or, for jobs without a file, use a new batch.")
        # Nodes up to 0.17 give no verdict, only its reasons.
        if not gaps and pages[-1].get("complete") is False:
            gaps.append("It changed while it was read: repeat the call.")
        if gaps:
            raise IncompleteBatch(f"Batch {name} is incomplete. {' '.join(gaps)}", results, (job["id"] for job in missing))
        if pull:
            self.ack(job["id"] for job in jobs if job["state"] == "completed")
        # Nodes up to 0.17 have no superseded jobs.
        if pull and "complete" in pages[-1]:
            self._pull_superseded(name, scope)
        return results

    def _pull_superseded(self, batch: str, scope: _Scope) -> None:
        """Superseded results would otherwise stay in the queue for ever, and count against their client's quota."""
        unfinished = 0
        for page in self._pages("/jobs", _to_query(batch=batch, state="superseded", limit=1000), scope):
            self.ack(job["id"] for job in page["jobs"] if job["state"] == "completed")
            unfinished += sum(job["state"] not in ("completed", "pulled", "cancelled") for job in page["jobs"])
        if unfinished:
            _warn(f"could not pull {_count(unfinished, 'unfinished superseded job')}. "
                  f"To cancel that work, call cancel_jobs(batch={batch!r}, state='superseded').")

    def dismiss_senders(self, batch: str) -> None:
        """Accepts an incomplete batch as it is, by removing the caller's senders. An operator removes everybody's."""
        self._connection.call("DELETE", "/senders", _to_query(batch=batch))

    def cancel(self, job: str) -> None:
        """Cancels an unfinished job."""
        self._connection.call("DELETE", f"/jobs/{urllib.parse.quote(job)}", {})

    def cancel_jobs(self, **selection: Any) -> Change:
        """Cancels the unfinished jobs that match all of `ids`, `batch`, `client`, `search` (in the name) and `state`.

        At least one of these is required, and none may be empty or None. Without `ids`, `client` or `all_clients`, a caller that
        has jobs selects only its own. `dry_run` only counts the jobs; repeat the call with its `dry_run_id` to change no others.
        """
        return self._change("cancel", {}, **selection)

    def pause_jobs(self, **selection: Any) -> Change:
        """Pauses jobs, selected as for `cancel_jobs`. Selecting only by batch or client also pauses jobs enqueued later."""
        return self._change("pause", {}, **selection)

    def resume_jobs(self, **selection: Any) -> Change:
        """Resumes paused jobs, selected as for `cancel_jobs`."""
        return self._change("resume", {}, **selection)

    def prioritize_jobs(self, priority: int, **selection: Any) -> Change:
        """Sets the priority of jobs, selected as for `cancel_jobs`: from 0 to 9, and higher runs first."""
        return self._change("priority", _to_query(priority=priority), **selection)

    def client_name(self) -> str:
        """Returns the name by which the cluster knows this caller: its token's name, or else its address."""
        return str(self._connection.call("GET", "/caller", {})["name"])

    def status(self) -> dict[str, Any]:
        """Returns the response of GET /status. Its `verdict` is a human-readable health summary."""
        return self._connection.status(math.inf)

    def _ack(self, ids: list[str]) -> list[str]:
        body = io.BytesIO(json.dumps(ids).encode())
        try:
            return list(self._connection.call("POST", "/ack", {}, body, str(uuid.uuid4()), media_type="application/json"))
        except Refused as rejection:
            # A proxy may limit the request size.
            if rejection.status != 413 or len(ids) == 1:
                raise
        return self._ack(ids[:len(ids) // 2]) + self._ack(ids[len(ids) // 2:])

    def _pages(self, path: str, query: dict[str, str], scope: _Scope, limit: float = math.inf) -> Iterator[Any]:
        page = scope.get(path, query, limit)
        yield page
        while page["nextCursor"]:
            page = scope.get(path, {**query, "cursor": page["nextCursor"]}, limit)
            yield page

    def _list_batches(self, filters: dict[str, str], scope: _Scope, limit: float) -> list[Batch]:
        """May return more than `filters` select: nodes up to 0.16 can only list all batches at once."""
        try:
            pages = self._pages("/batches", {**filters, "limit": "1000"}, scope, limit)
            batches = [_to_batch(found) for page in pages for found in page["batches"]]
        except Refused as rejection:
            if rejection.kind != "parameter-invalid":
                raise
            batches = list(map(_to_batch, scope.get("/batches", {}, limit)))
        return sorted(batches, key=lambda batch: batch.name.encode("utf-16-be"))

    def _batch(self, name: str, scope: _Scope, limit: float) -> Batch:
        # A URL path cannot hold these two names.
        if _require("name", name) not in (".", ".."):
            return _to_batch(scope.get(f"/batches/{urllib.parse.quote(name, safe='')}", {}, limit))
        for found in self._list_batches({"search": name}, scope, limit):
            if found.name == name:
                return found
        raise Refused(404, "batch-unknown", f"There is no batch {name}.")

    def _change(
        self, action: str, settings: dict[str, str], *, ids: str | Iterable[str] = _UNSET, batch: str = _UNSET,
        client: str = _UNSET, search: str = _UNSET, state: str = _UNSET, all_clients: bool = False, dry_run: bool = False,
        dry_run_id: str = _UNSET,
    ) -> Change:
        query = _to_query(batch=batch, client=client, search=search, state=state)
        if not query and ids is _UNSET:
            raise ValueError('Select jobs with ids, batch, client, search or state. state="pending" is all unfinished jobs.')
        query.update(settings, **_to_query(dryRun="true" if dry_run else _UNSET, dryRunId=dry_run_id))
        if ids is _UNSET:
            return self._send_change(action, query, all_clients)
        ids = list(dict.fromkeys(_require("An ID", job) for job in ([ids] if isinstance(ids, str) else ids or [])))
        _require("ids", ids or None)
        parts = [{**query, "id": ",".join(ids[begin:begin + _MAX_IDS])} for begin in range(0, len(ids), _MAX_IDS)]
        if "dryRunId" in query:
            # Each request had its own dry run.
            dry_runs = query["dryRunId"].split(" ")
            if len(dry_runs) != len(parts):
                raise ValueError("dry_run_id belongs to a dry run with other ids.")
            parts = [{**part, "dryRunId": each} for part, each in zip(parts, dry_runs)]
        changes = [self._send_change(action, part, all_clients) for part in parts]
        return Change(
            sum(change.jobs for change in changes), " ".join(change.detail for change in changes),
            " ".join(change.dry_run_id for change in changes if change.dry_run_id) or None)

    def _send_change(self, action: str, query: dict[str, str], all_clients: bool) -> Change:
        query = {**query, "allClients": "true" if all_clients else "false"}
        found = self._connection.call("POST", f"/jobs/{action}", query, io.BytesIO(), str(uuid.uuid4()), own_jobs=True)
        return Change(found["jobs"], found["detail"], found.get("dryRunId"))

    def _pull(self, top: int, source: dict[str, str], lease: float | None, wait: float, key: str) -> list[Result]:
        query: dict[str, Any] = {"top": top, **source}
        if lease is not None:
            query["lease"] = f"{round(1000 * lease)}ms"
        if wait > 0:
            query["wait"] = f"{round(1000 * wait)}ms"
        return list(map(_to_result, self._connection.call("POST", "/pullCompleted", query, io.BytesIO(), key, wait=wait)))

    def _job(self, job: str, wait: float, limit: float = math.inf) -> Job:
        query = {"wait": f"{round(1000 * wait)}ms"}
        return _to_job(self._connection.call("GET", f"/jobs/{urllib.parse.quote(job)}", query, limit=limit))


@dataclass(eq=False)
class _NewJob:
    """A job on its way to the cluster. `data` can be read again, and `size` is None unless the job is small."""

    index: int
    name: str
    path: str
    data: Any
    size: int | None
    key: str
    digest: str = ""
    is_slow: bool = False


class _Submission:
    """Hashes jobs on all cores, and meanwhile submits their digests in chunks. Leaving the `with` block submits the rest.

    Jobs have either idempotency keys, which `keys` derives from their index and size, or an `origin`: the parameters that name
    their source and run. The latter are files: the node derives their keys, a slow one may be overtaken, and an unreadable one
    does not stop the others.
    """

    def __init__(self, connection: _Connection, settings: dict[str, Any], keys: Callable[[int, int | None], str] | None) -> None:
        self.origin: dict[str, str] = {}
        self.ids: list[str | None] = []
        self.unreadable: list[OSError] = []
        self._connection = connection
        self._settings = settings
        self._keys = keys
        # Data for any other function is uploaded, and the node validates the name.
        known = re.fullmatch(r"\s*sha-?(256|384|512)\s*", str(settings.get("hash") or _DEFAULT_HASH), re.IGNORECASE)
        self._new_hash: Callable[..., hashlib._Hash] = getattr(hashlib, f"sha{known[1]}") if known else hashlib.sha512
        self._knows_function = bool(known)
        cores = os.cpu_count() or 1
        self._pool = futures.ThreadPoolExecutor(cores + 1, "jobnode hashing")
        self._max_hashing = 32 + 2 * cores
        self._hashing: dict[_NewJob, futures.Future[str]] = {}
        self._chunk: list[_NewJob] = []
        self._chunk_bytes = 0
        self._flush_at = time.monotonic() + 1
        self._is_closed = False

    def __enter__(self) -> _Submission:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        try:
            if not error:
                self._drain()
        finally:
            self._is_closed = True
            self._pool.shutdown(wait=False, cancel_futures=True)

    def add(self, name: str, data: Data, is_stable: bool, path: str = "") -> None:
        """Unless `is_stable` promises that the data outlives the call, it is not read after this method has returned."""
        index = len(self.ids)
        self.ids.append(None)
        with contextlib.ExitStack() as files:
            try:
                content = _read_small(data.path) if isinstance(data, _RawPath) else None
                if content is None:
                    stream = _stream(data, files)
                    start = stream.tell()
                    content = stream.read(_SMALL_BYTES + 1)
            except Exception as error:
                self._fail(data, error)
                return
            size = len(content) if len(content) <= _SMALL_BYTES else None
            # Pipes were spooled, and the copy is gone after this block.
            is_held = size is None and not (is_stable and _is_rereadable(data))
            if is_held:
                stream.seek(start)
            data = stream if is_held else data if size is None else content
            job = _NewJob(index, name, path, data, size, self._keys(index, size) if self._keys else "")
            if is_held:
                job.digest = self._hash(data)
                stream.seek(start)
                self._collect(0)
                self._append(job)
                self._flush()
            elif len(content) <= _TINY_BYTES and not self._hashing:
                job.digest = self._hash(data)
                self._append(job)
            else:
                if len(content) <= _TINY_BYTES:
                    self._hashing[job] = futures.Future()
                    self._hashing[job].set_result(self._hash(data))
                else:
                    self._hashing[job] = self._pool.submit(self._hash, data)
                self._collect(self._max_hashing)

    def stopped_by(self, error: Exception, summary: str = "Stopped after {}") -> EnqueueError:
        advice = " Repeating the call does that." if getattr(error, "kind", "") == "run-ended" else ""
        message = f"{summary.format(_count(sum(map(bool, self.ids)), 'job'))}: {error}{advice}"
        return EnqueueError(message, self.ids, self.unreadable)

    def _hash(self, data: Any) -> str:
        if isinstance(data, bytes):
            return self._new_hash(data).hexdigest()
        state = self._new_hash()
        with contextlib.ExitStack() as files:
            stream = _stream(data, files)
            while block := stream.read(1 << 18):
                if self._is_closed:
                    raise futures.CancelledError
                state.update(block)
        return state.hexdigest()

    def _fail(self, data: Any, error: BaseException) -> None:
        """Records an unreadable file. Any other failure ends the submission, after the jobs that precede it."""
        if not (self.origin and isinstance(error, OSError)):
            self._drain()
            raise error
        self.unreadable.append(OSError(error.errno, error.strerror, os.fsdecode(data)))

    def _drain(self) -> None:
        self._collect(0)
        self._flush()

    def _collect(self, keep: int) -> None:
        """Moves jobs to the chunk as their digests are ready, and waits until at most `keep` are left."""
        while self._hashing:
            job = next((job for job, digest in self._hashing.items() if not job.is_slow or digest.done()), None)
            job = job or next(iter(self._hashing))
            digest = self._hashing[job]
            if not digest.done():
                if len(self._hashing) <= keep:
                    return
                if job.is_slow:
                    self._flush()
                if not futures.wait([digest], 1).done:
                    self._flush()
                    job.is_slow = bool(self.origin) and digest.running()
                continue
            del self._hashing[job]
            if error := digest.exception():
                if not self.origin:
                    self._hashing.clear()
                self._fail(job.data, error)
                continue
            job.digest = digest.result()
            self._append(job)

    def _append(self, job: _NewJob) -> None:
        self._chunk.append(job)
        if self._knows_function:
            # Memory that is freed early is reused, which saves page faults.
            job.data = None
        else:
            self._chunk_bytes += job.size or 0
        if len(self._chunk) == _CHUNK_JOBS or self._chunk_bytes >= _CHUNK_BYTES or time.monotonic() > self._flush_at:
            self._flush()

    def _flush(self) -> None:
        jobs, self._chunk, self._chunk_bytes = self._chunk, [], 0
        if jobs and self._knows_function:
            self._send_lines(jobs, with_data=False)
        else:
            self._send_data(jobs)
        self._flush_at = time.monotonic() + 1

    def _send_data(self, jobs: list[_NewJob]) -> None:
        for is_large, group in itertools.groupby(jobs, lambda job: job.size is None):
            if not is_large:
                self._send_lines(list(group), with_data=True)
                continue
            for job in group:
                self._upload(job)

    def _upload(self, job: _NewJob) -> None:
        with contextlib.ExitStack() as files:
            try:
                stream = _stream(job.data, files)
            except OSError as error:
                if not self.origin:
                    raise
                self._fail(job.data, error)
                return
            identity = {**self.origin, "path": job.path} if self.origin else {}
            self.ids[job.index] = _upload(self._connection, stream, {**self._settings, "name": job.name, **identity}, job.key)

    def _send_lines(self, jobs: list[_NewJob], with_data: bool) -> None:
        def to_line(job: _NewJob) -> dict[str, str]:
            content = {"data": base64.b64encode(job.data).decode()} if with_data else {"digest": job.digest}
            return {**content, "name": job.name, **({"idempotencyKey": job.key} if job.key else {"path": job.path})}

        def read_ids(entries: list[dict[str, Any]]) -> None:
            """The response has an ID or a problem for each job. A final problem may apply to all remaining jobs."""
            for job, entry in zip(jobs, entries):
                self.ids[job.index] = entry.get("id", self.ids[job.index])
            for entry in entries:
                if "id" not in entry:
                    raise _to_refused(entry["status"], {**entry, "detail": re.sub(r"^Line \d+: ", "", entry["detail"])})

        query = {**self._settings, **self.origin}
        body = io.BytesIO(json.dumps([to_line(job) for job in jobs], separators=(",", ":")).encode())
        try:
            self._connection.call("POST", "/jobs", query, body, media_type="application/json", read=read_ids)
        except Refused as rejection:
            # A proxy may limit the request size.
            if rejection.status != 413 or (len(jobs) == 1 and not with_data):
                raise
            if len(jobs) == 1:
                self._upload(jobs[0])
                return
            self._send_lines(jobs[:len(jobs) // 2], with_data)
            self._send_lines(jobs[len(jobs) // 2:], with_data)


class _JobKeys:
    """The idempotency keys of an `enqueue_many` call. They equal those of 0.13, so that a run that it began can be resumed.

    That version sent large jobs individually, and packed small ones into forms of 500 jobs or 8 MiB. A node derives the key of a
    form's job from the request's key, a NUL and the job's position. A form that a proxy rejected was sent as individual jobs.
    """

    def __init__(self, connection: _Connection, key: str) -> None:
        self._connection = connection
        self._key = key.lstrip(" \t")
        self._first = self._jobs = self._bytes = 0
        self._was_split = False

    def next(self, index: int, size: int | None) -> str:
        individual = f"{self._key}-{index}"
        if size is None:
            return individual
        if self._jobs in (0, 500) or self._bytes >= 8 << 20:
            self._first, self._jobs, self._bytes, self._was_split = index, 0, 0, False
            with contextlib.suppress(Refused):
                self._was_split = bool(self._connection.call("GET", f"/jobs/key:{urllib.parse.quote(individual, safe='')}", {}))
        self._jobs += 1
        self._bytes += size
        return individual if self._was_split else f"{self._key}-form-{self._first}\0{self._jobs}"


class _SenderLease:
    """Tells the cluster that a batch has more to come. Does nothing without a batch."""

    def __init__(self, connection: _Connection, batch: str | None, source: str) -> None:
        self._connection = connection
        self._batch = batch
        self._origin = {"source": source}
        self._is_registered = False
        self._stopped = threading.Event()
        self._heartbeat = threading.Thread(target=self._renew, name="jobnode sender", daemon=True)

    def start(self, files: int, is_run: bool = False, replace: bool = False) -> dict[str, str]:
        """Returns the parameters that tie a file to this sender. A finished run supersedes the earlier ones of its source."""
        if self._batch:
            query: dict[str, Any] = {"lease": "10s", **({"files": files} if files else {})}
            # By this hash, a cluster without tokens recognizes the machine at a new address.
            run = {"run": uuid.uuid4().hex, "machine": _short_hash(socket.gethostname().split(".")[0].lower())} if is_run else {}
            if replace:
                run["replace"] = "true"
            try:
                begun = self._send("POST", {**query, **run})
            except Refused as rejection:
                if not is_run or rejection.kind not in ("parameter-invalid", "node-outdated"):
                    raise
                if replace:
                    raise RuntimeError("replace needs jobnode 0.22 on every voter and on the node that you ask. "
                                       "Upgrade the cluster, or use a new batch.") from rejection
                self._send("POST", query)
                begun = {"warning": (
                    "until every node runs jobnode 0.18, a batch keeps listing files that were deleted or have changed.")}
            if "run" in begun:
                self._origin["run"] = begun["run"]
            self._is_registered = True
            self._heartbeat.start()
            if "warning" in begun:
                _warn(begun["warning"])
        return self._origin

    def finish(self) -> dict[str, Any]:
        """Says that every job has been sent, and returns what that has changed."""
        self._stopped.set()
        report = self._send("DELETE", {}) if self._is_registered else {}
        self._is_registered = False
        return report

    def stop(self, withdraw: bool = False) -> None:
        """Leaves an unfinished batch incomplete at once, rather than when the lease expires. Best effort."""
        self._stopped.set()
        if self._is_registered:
            # A heartbeat in flight would revive the lease.
            self._heartbeat.join()
            with contextlib.suppress(Refused, *_TRANSPORT_ERRORS):
                self._send("DELETE" if withdraw else "PUT", {} if withdraw else {"lease": "0"}, time.monotonic() + 2)

    def _renew(self) -> None:
        while not self._stopped.wait(2):
            with contextlib.suppress(Refused, *_TRANSPORT_ERRORS):
                self._send("PUT", {"lease": "10s"}, time.monotonic() + 2)

    def _send(self, method: str, query: dict[str, Any], limit: float = math.inf) -> dict[str, Any]:
        query = {"batch": self._batch, **self._origin, **query}
        return dict(self._connection.call(method, "/senders", query, io.BytesIO(), limit=limit))


class _InputFiles:
    """Expands paths as `jobnode enqueue` does. `files` holds each file's path as given, and the one that identifies it.

    `source` names the paths however they are spelled, and `list_source` exactly these paths, even if they are a wildcard's.
    """

    def __init__(self, paths: list[bytes], exclude: list[bytes]) -> None:
        self.files: list[tuple[bytes, bytes]] = []
        self.errors: list[OSError] = []
        self._links: list[bytes] = []
        self._excludes = {pattern: _to_regex(pattern) for pattern in map(os.fsdecode, exclude)}
        self._used_excludes: set[str] = set()
        self._outputs: list[os.stat_result] = []
        for descriptor in 1, 2:
            with contextlib.suppress(OSError):
                self._outputs.append(os.fstat(descriptor))
        roots = list(map(self._add, paths))
        self.list_source = _to_source(roots)
        self.source = _to_source(len(roots) > 1 and self._find_wildcard(paths) or roots)
        if links := [_escape(link) for link in sorted(self._links)]:
            _warn(f"skipped {_count(len(links), 'symbolic link')}: {_enumerate(links)}.")
        if unused := [pattern for pattern in self._excludes if pattern not in self._used_excludes]:
            _warn(f"exclude matches nothing: {_enumerate(unused)}.")

    def _add(self, given: bytes) -> bytes:
        """Adds a file or a directory, and returns the path that stands for it in the source."""
        if os.path.isdir(given):
            root = os.path.realpath(given)
            prefix, real = os.path.join(given, b""), os.path.join(root, b"")
            if not self._is_excluded(given):
                self.files += [(file, real + file[len(prefix):]) for file in sorted(self._walk(prefix))]
            return root
        directory, name = os.path.split(given)
        root = os.path.join(os.path.realpath(directory), name)
        if not self._is_excluded(given):
            self.files.append((given, root))
        # The real path of a pipe, such as /dev/fd/3, differs from process to process.
        return root if os.path.isfile(given) or not os.path.exists(given) else given

    def _find_wildcard(self, paths: list[bytes]) -> list[bytes]:
        """Returns [DIRECTORY/*] or [DIRECTORY/*.EXTENSION] if the paths are exactly what that matches now."""
        name, given = os.path.basename(paths[0]), set(paths)
        prefix = paths[0].removesuffix(name)
        with contextlib.suppress(OSError), os.scandir(prefix + b".") as entries:
            listed = [prefix + entry.name for entry in entries
                      if not entry.name.startswith(b".") and (prefix + entry.name in given or not self._is_output(entry))]
            for suffix in b"", *re.findall(rb"\.[^.]+\Z", name):
                if given == {path for path in listed if path.endswith(suffix)}:
                    return [os.path.join(os.path.realpath(prefix), b"*" + suffix)]
        return []

    def _is_excluded(self, raw: bytes) -> bool:
        if not self._excludes:
            return False
        path = _escape(raw).rstrip("/")
        matching = [pattern for pattern, regex in self._excludes.items()
                    if regex.fullmatch(path if "/" in regex.pattern else os.path.basename(path))]
        self._used_excludes.update(matching)
        return bool(matching)

    def _walk(self, root: bytes) -> Iterator[bytes]:
        directories = [root]
        while directories:
            try:
                with os.scandir(directories.pop()) as entries:
                    for entry in entries:
                        if self._is_excluded(entry.path):
                            continue
                        if entry.is_symlink():
                            self._links.append(entry.path)
                        elif entry.is_dir():
                            directories.append(entry.path)
                        elif not entry.is_file():
                            self.errors.append(OSError(errno.EINVAL, "Not a regular file", os.fsdecode(entry.path)))
                        elif self._is_output(entry):
                            _warn(f"skipped {_escape(entry.path)}, which is this program's output.")
                        else:
                            yield entry.path
            except OSError as error:
                self.errors.append(OSError(error.errno, error.strerror, os.fsdecode(error.filename or root)))

    def _is_output(self, entry: os.DirEntry[bytes]) -> bool:
        return any(entry.inode() == output.st_ino and os.path.samestat(entry.stat(), output) for output in self._outputs)


@dataclass(frozen=True)
class _RawPath:
    """A path that is cheaper to create than a pathlib.Path."""

    path: bytes

    def __fspath__(self) -> str:
        return os.fsdecode(self.path)


class _LeasedResults:
    """The results leased by one `results` loop. While the loop processes one, a thread renews the lease on all that remain."""

    def __init__(self, cluster: Cluster, batch: str, client: str, lease: float) -> None:
        self._cluster = cluster
        self._connection = cluster._connection
        self._batch = batch
        self._client = client
        self._warning = ""
        self._lease = lease
        self._finished: list[str] = []
        self._acknowledged_at = self._pulled_at = time.monotonic()
        self._closed = threading.Event()
        # Guards the fields below. _key is the idempotency key of the last pull, as long as it holds any results.
        self._lock = threading.Lock()
        self._key: str | None = None
        self._top = 1
        self._backoff = 1
        self._ready: list[Result] = []
        self._started: set[str] = set()
        threading.Thread(target=self._renew, name="jobnode leases", daemon=True).start()

    def next(self, count: int) -> Result:
        """Returns the next result. `count` is how many the loop still needs."""
        # The first poll is short, so that an obstacle is reported early.
        check_at, poll = time.monotonic() + 1, 2
        while True:
            with self._lock:
                if self._ready:
                    self._started.add(self._ready[0].id)
                    return self._ready.pop(0)
            if time.monotonic() > check_at:
                self._warn_if_stalled()
                check_at, poll = time.monotonic() + 10, 20
            self._acknowledge()
            self._pull(count, poll)

    def finish(self, result: Result) -> None:
        with self._lock:
            if not self._ready:
                self._key = None
        self._finished.append(result.id)
        if time.monotonic() > self._acknowledged_at + 1:
            self._acknowledge()

    def close(self) -> None:
        """Acknowledges the processed results, and releases the rest by shortening their lease."""
        self._closed.set()
        self._acknowledge()
        if self._key:
            self._cluster.pull(self._top, batch=self._batch, lease=self._backoff, key=self._key, client=self._client)

    def _warn_if_stalled(self) -> None:
        # The batch may have no jobs yet.
        with contextlib.suppress(Refused, *_TRANSPORT_ERRORS):
            warning = self._find_stall(time.monotonic() + 5)
            if warning and warning != self._warning:
                _warn(warning)
            self._warning = warning

    def _find_stall(self, limit: float) -> str:
        """Says why results may never come, or returns an empty string."""
        query = _to_query(client=self._client)
        get = functools.partial(self._connection.call, "GET", limit=limit, own_jobs=not self._batch)
        if self._batch:
            batches = [self._cluster._batch(self._batch, _Scope(self._connection, self._client, True), limit)]
            if batches[0].state == "paused":
                return f"batch {self._batch} is paused. Waiting until it is resumed."
            query["batch"] = self._batch
        else:
            batches = self._cluster._list_batches({"unfinished": "true"}, _Scope(self._connection, self._client, False), limit)
        for batch in batches:
            if batch.state == "incomplete":
                return f"{_describe_incomplete(batch)} Still waiting for results."
        if not get("/jobs", {**query, "state": "pending", "limit": 1})["jobs"]:
            for job in get("/jobs", {**query, "state": "cancelled", "order": "newest", "limit": 1})["jobs"]:
                return f"job {job['name'] or job['id']} was cancelled, and no job is unfinished. Waiting for new jobs."
        return ""

    def _acknowledge(self) -> None:
        ids, self._finished = self._finished, []
        self._cluster.ack(ids)
        self._acknowledged_at = time.monotonic()

    def _pull(self, count: int, wait: float) -> None:
        key = _new_pull_key()
        # Prefetch about one second of work, so that slow work is spread across consumers.
        speed = len(self._started) / max(0.001, time.monotonic() - self._pulled_at)
        self._top = min(count, 1000, max(1, int(speed)))
        found = self._cluster.pull(self._top, batch=self._batch, lease=self._lease, wait=wait, key=key, client=self._client)
        backoff = _plan_backoff(found[0]) if len(found) == 1 else 1
        if backoff > self._lease:
            # The result may kill the process, which then cannot hold it back.
            found = self._cluster.pull(self._top, batch=self._batch, lease=backoff, key=key, client=self._client)
        with self._lock:
            self._backoff = backoff
            self._started = set()
            self._ready = found
            self._key = key if found else None
        self._pulled_at = time.monotonic()
        if not found:
            time.sleep(0.2)

    def _renew(self) -> None:
        while not self._closed.wait(self._lease / 3):
            key = self._key
            if key:
                lease = max(self._lease, self._backoff)
                try:
                    held = self._cluster.pull(self._top, batch=self._batch, lease=lease, key=key, client=self._client)
                except (Refused, *_TRANSPORT_ERRORS) as error:
                    _warn(f"could not renew the lease: {error}")
                    continue
                with self._lock:
                    # If the lease had already expired, another consumer may hold some of the results now.
                    if key == self._key:
                        self._ready = [result for result in held if result.id not in self._started]


def _plan_backoff(result: Result) -> int:
    """Returns how many seconds a result stays out of the queue if it fails, and warns if it has failed repeatedly.

    A lease covers a whole pull, so this is only for a result that was pulled alone, as the first of every loop is.
    """
    deliveries = result.deliveries or 1
    if deliveries < _SUSPECT_DELIVERIES:
        return 1
    seconds = min(3600, 1 << min(deliveries - 1, 12))
    _warn(f"the result of {result.name or 'a job'} ({result.id}) was not processed in {deliveries - 1} deliveries. If it fails "
          f"again, other results go first for at least {seconds} s. To drop it, acknowledge it.")
    return seconds


def _upload(connection: _Connection, data: Any, query: dict[str, Any], key: str) -> str:
    with contextlib.ExitStack() as files:
        body, media_type = _stream(data, files), "application/octet-stream"
        if "\0" in key:
            # A header cannot hold this key, but a form can. Only small jobs have such keys.
            boundary = uuid.uuid4().hex
            part = f'--{boundary}\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n'.encode()
            form = part % (b"idempotencyKey", key.encode()) + part % (b"data", body.read()) + f"--{boundary}--\r\n".encode()
            body, media_type, key = io.BytesIO(form), f"multipart/form-data; boundary={boundary}", ""
        response = connection.call("PUT", "/enqueue", query, body, key, media_type=media_type)
    return str(response["id"])


def _require(name: str, value: object) -> str:
    if value is None or not str(value).strip():
        raise ValueError(f"{name} is empty. An empty value never means all jobs.")
    return str(value)


def _to_query(**filters: object) -> dict[str, str]:
    return {name: _require(name, value) for name, value in filters.items() if value is not _UNSET}


def _to_settings(iterations: float | str, batch: str | None, priority: int, proof: bool, function: str) -> dict[str, Any]:
    if isinstance(iterations, float) and iterations.is_integer() and iterations > 2**53:
        # Such a float is printed with its last digits rounded, which is another count.
        iterations = int(iterations)
    settings = {"iterations": iterations, "batch": batch or "", "priority": priority, "hash": function}
    if proof:
        settings["proof"] = "true"
    return settings


def _to_result(found: Any) -> Result:
    return Result(*map(found.get, ("id", "result", "iterations", "name", "deliveries", "hash")))


def _to_job(found: Any) -> Job:
    fields = "id", "state", "progress", "result", "name", "batch", "etaSeconds", "startsInSeconds", "paused", "client", "hash"
    return Job(*[*map(found.get, fields), found.get("superseded", False)])


def _to_batch(found: dict[str, Any]) -> Batch:
    figures = {name: found[name] for name in ("total", "pending", "paused", "completed", "pulled", "cancelled", "expired")}
    return Batch(
        found["name"], found["state"], tuple(found["owners"]), progress=found["progress"], eta_seconds=found["etaSeconds"],
        senders=_to_senders(found), superseded=found.get("superseded", 0), **figures)


def _to_senders(found: dict[str, Any]) -> tuple[Sender, ...]:
    return tuple(Sender(each["client"], each["source"], each["files"], each["stopped"]) for each in found["senders"])


def _describe_sender(sender: Sender) -> str:
    if not sender.stopped:
        return f"{sender.client} is still sending {sender.source}."
    # The sources of files are paths.
    hint = "" if sender.source.startswith("enqueue") else ", with exclude for files that cannot be read"
    remedy = "Enqueue what is missing, then call dismiss_senders." if " without a key (" in sender.source else (
        f"Repeat the same call or command to finish it{hint}, or accept the batch as it is with dismiss_senders.")
    return f"{sender.client} stopped sending {sender.source}. {remedy}"


def _describe_incomplete(batch: Batch) -> str:
    return " ".join([f"Batch {batch.name} is incomplete.", *(_describe_sender(each) for each in batch.senders if each.stopped)])


def _report_run(report: dict[str, Any], batch: str | None) -> None:
    """Says what a finished run has changed in its batch."""
    owner = f", client={report['client']!r}" if "client" in report else ""
    if "warning" in report:
        _warn(report["warning"])
    if owner:
        _warn(f"your address has changed. To get this run's results, call batch_results({batch!r}{owner}).")
    if jobs := report.get("superseded"):
        _warn(f"superseded {_count(jobs, 'job')} of earlier runs, which the batch no longer lists.")
    if jobs := report.get("supersededPending"):
        _warn(f"the cluster is still computing {_count(jobs, 'superseded job')}. "
              f"To stop that, call cancel_jobs(batch={batch!r}, state='superseded'{owner}).")
    if jobs := report.get("leftInOtherRun"):
        _warn(f"the batch still lists {_count(jobs, 'other job')} from runs of these paths with other files or settings. "
              "To list only what this call sends, repeat it with replace=True.")


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def _enumerate(names: list[str]) -> str:
    return ", ".join(names[:10]) + (f" and {len(names) - 10} more" if len(names) > 10 else "")


def _printable(text: str) -> str:
    """Keeps a message that quotes names from moving the cursor, or reordering a line of a log."""
    return _UNPRINTABLE.sub("\ufffd", text)


def _warn(message: str) -> None:
    _log.warning("jobnode: %s", _printable(message))


def _tls_hint(error: object) -> str:
    """Says what to do about a TLS error; empty for any other. The numbers are OpenSSL's X509_V_ERR codes."""
    if not isinstance(error, ssl.SSLCertVerificationError):
        return " If the node has no --api-cert, use http://." if isinstance(error, ssl.SSLError) else ""
    if error.verify_code in (9, 10):
        return " Check this machine's clock, or replace the node's --api-cert."
    if error.verify_code in (62, 64):
        return " Use a name that is in the node's certificate, or issue one for this name."
    return " If the cluster has a private CA, pass its ca.pem as ca_file or set JOBNODE_CA."


def _warn_of_names(results: list[Result]) -> None:
    first: dict[str, str] = {}
    changed = {each.name: None for each in results if each.name and first.setdefault(each.name, each.result) != each.result}
    if changed:
        _warn(f"different results have the same name, as if a file had changed: {_enumerate(list(changed))}.")
    if shortened := [name for name in first if name.startswith(_SHORTENED)]:
        _warn(f"{_count(len(shortened), 'name')} had to be shortened: {_enumerate(shortened)}.")


def _warn_of_pause(subject: str) -> None:
    _warn(f"{subject} is paused. Waiting until it is resumed.")


def _new_pull_key() -> str:
    """The "once:" prefix makes the first response final, even if empty, so a delayed duplicate cannot remove results."""
    return f"once:{uuid.uuid4()}"


def _variable(name: str) -> str:
    return _unwrap(os.environ.get(name, ""))


def _unwrap(text: str) -> str:
    text = text.strip("\ufeff \t\r\n")
    wrapped = _WRAPPED.fullmatch(text)
    return wrapped[2] or wrapped[3] or "" if wrapped else text


def _read_text(path: str | os.PathLike[str]) -> str:
    """Reads UTF-8, or the UTF-16 that PowerShell writes."""
    content = Path(path).read_bytes()
    return content.decode("utf-16" if content.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig", "replace")


def _find_token(file: str) -> str | None:
    """Returns the first token in the file, or without one JOBNODE_TOKEN, or None if that is not set."""
    text = _variable("JOBNODE_TOKEN")
    if file:
        text = next((line for line in map(_unwrap, _read_text(file).splitlines()) if line and line[0] not in "#*"), "")
    elif not text:
        return None
    found = _TOKEN.match(text)
    if not found:
        raise ValueError(f"{file or 'JOBNODE_TOKEN'} holds no token: a token has only letters, digits and -._~+/=.")
    return found[1]


def _url(node: str, scheme: str) -> str:
    """Parses a URL, or a host with an optional port. Brackets around IPv6 addresses are optional."""
    if "://" not in node:
        parts = _ADDRESS.fullmatch(node)
        if not parts:
            raise ValueError(f"{node!r} is not an address: write HOST:PORT or a URL.")
        host, port, path = parts.groups("")
        node = f"{scheme}://{f'[{host}]' if ':' in host and '[' not in host else host}:{port or 5000}{path}"
    if urllib.parse.urlsplit(node).port == 0:
        raise ValueError(f"{node} has no valid port.")
    return node.rstrip("/")


class _EarlyResponseHandler(urllib.request.HTTPSHandler, urllib.request.HTTPHandler):
    """Ignores write errors: a node may reject an upload early and close the connection, leaving its response to be read."""

    def do_open(self, http_class: Any, req: urllib.request.Request, **settings: Any) -> Any:
        class Connection(http_class):
            def request(self, *arguments: Any, **more: Any) -> None:
                try:
                    super().request(*arguments, **more)
                except (BrokenPipeError, ConnectionResetError):
                    if not self.sock:
                        raise

        return super().do_open(Connection, req, **settings)


@functools.lru_cache(16)
def _opener(ca: str | None, bypass_proxy: bool) -> urllib.request.OpenerDirector:
    """Cached outside the client, because an SSL context cannot be pickled."""
    handler = _EarlyResponseHandler(context=ssl.create_default_context(cadata=ca))
    return urllib.request.build_opener(handler, urllib.request.ProxyHandler({} if bypass_proxy else None))


def _bypasses_proxy(url: str) -> bool:
    """True if no proxy is configured, or if the address is private and thus out of a corporate proxy's reach."""
    try:
        return not urllib.request.getproxies() or not ipaddress.ip_address(
            socket.getaddrinfo(urllib.parse.urlsplit(url).hostname, None)[0][4][0]).is_global
    except OSError:
        return False


def _start_probe(probe: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=probe, name="jobnode probe", daemon=True)
    thread.start()
    return thread


def _to_headers(body: IO[bytes] | None, media_type: str, key: str | None, own_jobs: bool) -> dict[str, str]:
    headers = {"Accept": "application/json"}
    if body:
        headers["Content-Type"] = media_type
    if isinstance(body, io.BytesIO):
        # Files may grow, so they are sent chunked instead.
        headers["Content-Length"] = str(len(body.getbuffer()) - body.tell())
    if key:
        # http.client encodes headers as Latin-1, but nodes decode them as UTF-8.
        headers["Idempotency-Key"] = key.encode().decode("latin-1")
    if own_jobs:
        headers["Prefer"] = "own-jobs"
    return headers


def _is_transient(status: int) -> bool:
    """501 means that the cluster has an older voter, so retrying does not help."""
    return status in (408, 429) or (status >= 500 and status != 501)


def _is_unknown_to_node(error: Refused) -> bool:
    """Whether the node lacks a route, a parameter or a field. This library sends none that a current node lacks."""
    return error.kind in ("path-unknown", "method-not-allowed") or str(error).startswith(("Unknown parameter", "Unknown field"))


def _retry_delay(retry_after: str | None) -> float:
    """Retry-After is seconds or an HTTP date. The delay is capped at a minute in case of clock skew, and has jitter."""
    text = (retry_after or "").strip()
    if re.fullmatch(r"\d+(\.\d+)?", text):
        seconds = float(text)
    elif date := email.utils.parsedate_tz(text):
        seconds = email.utils.mktime_tz(date) - time.time()
    else:
        return random.uniform(0.5, 1)
    return min(60, max(0, seconds)) + random.uniform(0.1, 0.2)


def _parse_error(rejection: urllib.error.HTTPError) -> Refused:
    try:
        with rejection:
            return _to_refused(rejection.code, json.load(rejection))
    except (*_TRANSPORT_ERRORS, AttributeError, LookupError, TypeError):
        # A proxy sends an error page of its own.
        advice = " The request is too large for a proxy: raise its limit." if rejection.code == 413 else ""
        return Refused(rejection.code, "unknown", f"The node returned HTTP {rejection.code}.{advice}")


def _to_refused(status: int, problem: dict[str, Any]) -> Refused:
    return Refused(status, problem["type"].rsplit("/", 1)[-1], problem["detail"])


def _short_hash(text: str) -> str:
    return hashlib.sha512(text.encode()).hexdigest()[24:32]


def _name_of(data: Data) -> bytes:
    return os.fsencode(Path(data).name) if isinstance(data, os.PathLike) else b""


def _escape(name: str | bytes) -> str:
    """Replaces each byte that a name cannot hold with ␛ and two hexadecimal digits. `Result.sum_line` reverses this."""
    def escape(text: str) -> str:
        return "".join(f"␛{byte:02X}" for byte in text.encode(errors="surrogateescape"))

    text = name.decode(errors="surrogateescape") if isinstance(name, bytes) else name
    if text.isprintable() and not text.isspace() and "␛" not in text:
        return text
    return escape(text) if re.fullmatch(r"[^\S\x1c-\x1f]+", text) else _NEEDS_ESCAPE.sub(lambda found: escape(found[0]), text)


def _shorten(escaped: str) -> str:
    """Cuts off the start of a name that is too long, but not within a character or an escape, and marks the cut."""
    if len(escaped.encode()) <= _MAX_NAME_BYTES:
        return escaped
    units, room = re.findall("␛..|.", escaped), _MAX_NAME_BYTES - len(_SHORTENED.encode())
    sizes = itertools.accumulate(len(unit.encode()) for unit in reversed(units))
    return _SHORTENED + "".join(units[-sum(size <= room for size in sizes):])


def _to_name(name: str | bytes) -> str:
    escaped = _escape(name)
    if (stored := _shorten(escaped)) != escaped:
        _warn(f"a name has more than {_MAX_NAME_BYTES} bytes, so only its end is stored: {escaped}")
    return stored


def _to_paths(paths: _AnyPath | Iterable[_AnyPath]) -> list[bytes]:
    return list(map(os.fsencode, [paths] if isinstance(paths, (str, bytes, os.PathLike)) else paths))


def _to_regex(pattern: str) -> re.Pattern[str]:
    """Unlike in fnmatch, brackets are not special."""
    return re.compile("".join({"*": ".*", "?": "."}.get(each, re.escape(each)) for each in pattern.rstrip("/")))


def _to_source(roots: list[bytes]) -> str:
    """Describes what is being sent. `jobnode enqueue` uses the same text, so either can finish or supersede the other's run."""
    paths = sorted(map(_escape, roots), key=lambda path: path.encode("utf-16-be"))
    text = "\0".join(paths)
    if len(paths) < 2 and _shorten(text) == text:
        return text
    return _shorten(f"{paths[0]}{f' and {len(paths) - 1} more' if len(paths) > 1 else ''} ({_short_hash(text)})")


def _read_small(path: bytes) -> bytes | None:
    """Returns a small regular file's content, which costs less than reading it as a buffered stream."""
    status = os.stat(path)
    if not stat.S_ISREG(status.st_mode) or status.st_size > _SMALL_BYTES:
        return None
    with io.FileIO(path) as file:
        content = file.readall()
    return content if len(content) <= _SMALL_BYTES else None


def _is_rereadable(data: Data) -> bool:
    return isinstance(data, (bytes, str)) or (isinstance(data, os.PathLike) and os.path.isfile(data))


def _stream(data: Any, files: contextlib.ExitStack) -> IO[bytes]:
    """Returns a seekable stream, so that retries can resend it. Pipes and generators are first spooled to a temporary file."""
    if isinstance(data, os.PathLike):
        data = files.enter_context(open(data, "rb"))
    if isinstance(data, io.StringIO):
        data = data.read()
    if isinstance(data, str):
        data = data.encode()
    # For a text-mode file, use the underlying binary stream.
    stream: IO[bytes] = getattr(data, "buffer", data)
    if not hasattr(stream, "read") and not isinstance(stream, Iterator):
        return io.BytesIO(data if isinstance(data, bytes) else memoryview(data))
    try:
        stream.seek(stream.tell())
        return stream
    except (AttributeError, OSError):
        copy = files.enter_context(tempfile.TemporaryFile())
        copy.writelines(iter(lambda: stream.read(1 << 16), b"") if hasattr(stream, "read") else stream)
        copy.seek(0)
        return copy
