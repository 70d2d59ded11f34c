"""Iterated SHA-512 and SHA-256 on a jobnode cluster. One file, standard library only, Python 3.9 and later.

    import jobnode

    cluster = jobnode.Cluster("10.0.0.1:5000")
    job = cluster.enqueue(b"some bytes", iterations="5M", name="first")
    print(cluster.wait(job).result)

If a node fails, the client retries on another one with the same idempotency key, so every job is enqueued exactly once
and no result is lost. `process` uses leases: whatever a crashed consumer left unacknowledged is redelivered.

The parts of this file, in order:

    Constants
    Public types            the errors, Result, Job, Sender, Batch and Change
    Deadlines               timeouts, cancellation, and the connections that threads share
    Logins                  finding a saved login
    Requests                HTTP, failover and retries
    Cluster                 the public calls
    Sending                 hashing and submitting jobs and files
    Consuming               leases, for `process` and `results`
    Fields and messages     converting arguments and responses, and warnings
    Addresses and sockets   variables, URLs, redirects, connecting, and error responses
    Names and streams       escaping names, and reading an input only once
"""

from __future__ import annotations

import base64
import collections
import contextlib
import contextvars
import copy
import email.utils
import errno
import functools
import glob
import hashlib
import http.client
import inspect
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
import selectors
import socket
import ssl
import stat
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
import warnings
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sized
from concurrent import futures
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any, Protocol, TypeVar, Union

__all__ = ["Batch", "Change", "Cluster", "Data", "EnqueueError", "IncompleteBatch", "Job", "Refused", "Result", "Sender"]

Data = Union[bytes, bytearray, memoryview, str, os.PathLike[str], IO[Any], Iterator[bytes]]
_AnyPath = Union[str, bytes, os.PathLike[str]]
_State = TypeVar("_State")

# ---- Constants ----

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
_DEFAULT_NODE = "127.0.0.1:5000"

# A login's addresses are tried in turn, and may be private to the cluster's network.
_MAX_SAVED_NODES = 8
_SAVED_CONNECT_SECONDS = 5

_MACHINE_RECORDS = "/var/lib/jobnode-state"

# A probe asks an address for its status, before the client moves there.
_PROBE_SECONDS = 2
_MAX_PROBES = 8

# How often a client that is on a discovered address probes the given ones.
_RETURN_SECONDS = 30

# If half of the nodes behind a load balancer are old, one request in two million meets no other within this many repeats.
_OLD_NODE_REPEATS = 20

_MAX_REDIRECTS = 20

# How long a connection attempt has before the name's next address is tried too (RFC 8305).
_CONNECT_DELAY_SECONDS = 0.25

# The range of leases that a node accepts.
_MIN_LEASE_SECONDS = 1
_MAX_LEASE_SECONDS = 12 * 3600

# How long a consumer that is stopped tries to acknowledge and release its results.
_RELEASE_SECONDS = 5

# A pull is about a second of work. What has not been started after this long is left to other consumers.
_MAX_WAITING_SECONDS = 2

# A pull may have one more result whose lease has expired for each this many that the process has survived.
_SURVIVALS_PER_RESULT = 16
# Deliveries also count failures, so after an outage, all results of a first crash look suspect. Only this many run alone.
_MAX_ISOLATED = 16

# A failover or an election takes less, and is not worth a warning.
_MIN_OUTAGE_SECONDS = 3

# The key of an `enqueue_many` call that was given none. It names the call's sender, and the prefix of its jobs' keys.
_GENERATED_KEY = re.compile(r"generated:([\da-f]{12}):([\da-f]{32})")

# The versions that this client does not support: those before 0.14.
_OUTDATED = re.compile(r"0\.(\d|1[0-3])\.")

# The default of a filter. It is not None, so that client=os.environ.get("UNSET") is an error rather than "everybody".
_UNSET: Any = ...

_log = logging.getLogger("jobnode")

_has_warned_of_results = False

# For each host and port, the address that last accepted a connection.
_good_addresses: dict[tuple[str, int], Any] = {}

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


# ---- Public types ----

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
    for each path that `enqueue_files` could not read. Repeating `enqueue_many` with `key` creates only the missing jobs.
    """

    def __init__(self, message: str, ids: list[str | None], unreadable: Iterable[OSError] = (), key: str | None = None) -> None:
        super().__init__(_printable(message))
        self.ids = ids
        self.unreadable = list(unreadable)
        self.key = key

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.ids, self.unreadable, self.key)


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

    `deliveries` counts the attempts, including this one, and the pulls of consumers that died. It is None without a lease.
    """

    id: str
    result: str
    iterations: int
    name: str | None
    deliveries: int | None = None
    hash: str = _DEFAULT_HASH
    batch: str | None = None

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
    `progress` goes from 0 to 1. `awaiting_retry` counts results that have failed at a consumer. Only that and `superseded`
    include the jobs that a later run has taken off the list.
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
    awaiting_retry: int = 0


@dataclass(frozen=True)
class Change:
    """The outcome of a bulk action: how many `jobs` it changed, or would change. If none, `detail` says why."""

    jobs: int
    detail: str
    dry_run_id: str | None = None


# ---- Deadlines ----

class _Aborted(Exception):
    """A request was abandoned, because its `_Abort` was set."""


class _Abort(threading.Event):
    """Lets one thread end the requests of others, including their long polls."""

    def __init__(self) -> None:
        super().__init__()
        self._sockets: dict[int, weakref.ref[socket.socket]] = {}

    def set(self) -> None:
        super().set()
        for reference in self._sockets.copy().values():
            if connected := reference():
                # The method of an SSLSocket would take its TLS state away from the thread that reads.
                with contextlib.suppress(OSError):
                    socket.socket.shutdown(connected, socket.SHUT_RDWR)

    def check(self) -> None:
        if self.is_set():
            raise _Aborted

    def watch(self, connected: socket.socket) -> None:
        # By descriptor, so that a socket replaces a closed one.
        self._sockets[connected.fileno()] = weakref.ref(connected)
        self.check()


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


class _Unreachable(urllib.error.URLError):
    """Adds the address and the remedy to urllib's error."""

    message = ""

    def __str__(self) -> str:
        return self.message


class _ComputeOnlyError(ssl.SSLError):
    """A compute-only node has answered at an address that the user has not named."""


# ---- Logins ----

class _Login:
    """A cluster's addresses, CA and token, as `jobnode login` saves them for a user, and a node keeps them in its data."""

    def __init__(self, folder: Path, is_of_user: bool) -> None:
        self.folder = folder.absolute()
        self.is_of_user = is_of_user
        self.nodes = _read_text(folder / "nodes").split()
        if not self.nodes or not _are_https(self.nodes):
            raise ValueError(f"{folder} has no list of HTTPS addresses. Run 'jobnode login' again, or 'jobnode logout'.")
        self.ca = _read_ca(folder / "ca.pem")
        # The addresses that the cluster does not know as its own, such as public ones. None for a login from before 0.28, which
        # has only saved the address that it has used, as the first.
        is_known = (folder / "via").exists() or (folder / "client").exists()
        self._via = _read_if_present(folder / "via").split() if is_known else None

    @property
    def origin(self) -> str:
        """A sentence for errors, since the user may have forgotten where the address came from."""
        if self.is_of_user:
            return f"This is the cluster at {self.nodes[0]}, from 'jobnode login'; 'jobnode logout' forgets it."
        return f"This is the node whose data is in {self.folder.parent}."

    def is_for(self, names: list[str]) -> bool:
        """Whether these addresses are saved ones, or lead to its cluster. A node's own login is for that node alone."""
        urls = {_url(name, "https").lower() for name in names}
        if urls <= {_url(node, "https").lower() for node in self.nodes}:
            return True
        if self.is_of_user:
            return any(_fetch_certificate(url, self.ca) for url in urls)
        return len(urls) == 1 and self.is_node_at(urls.pop()) is True

    def is_node_at(self, url: str) -> bool | None:
        """Whether this is the login of the node there; None if no node answers. This only chooses, and verifies nothing."""
        if certificate := _fetch_certificate(url, None):
            return _common_name_of(certificate) in map(_common_name_of, _read_certificates(self.folder / "node.pem"))
        return False if _is_live(url, over_tls=False) else None

    def follow(self, reporter: str, status: dict[str, Any]) -> None:
        """Saves the current voters in place of the earlier ones. The address that has just answered comes first."""
        voters = [node["apiAddress"] for node in status["nodes"] if node["role"] != "worker"]
        if not status["leader"] or not voters:
            return
        reached = [node for node in self.nodes + voters if node and _url(node, "https") == reporter]
        # A new leader may not know every address yet, and those that it knows may be out of reach.
        kept = [] if reached and all(voters) else self.nodes
        if self._via is None:
            self._via = [node for node in self.nodes[:1] if node not in voters]
            self._save("via", self._via)
        nodes = [node for node in dict.fromkeys(reached + self._via + voters + kept) if node][:_MAX_SAVED_NODES]
        if nodes[0] != self.nodes[0] or set(nodes) != set(self.nodes):
            self.nodes = nodes
            self._save("nodes", nodes)

    def _save(self, name: str, nodes: list[str]) -> None:
        temporary = self.folder / f"{name}.{uuid.uuid4().hex}"
        # The login may be read-only, or gone. The next client then learns the addresses again.
        with contextlib.suppress(OSError), contextlib.ExitStack() as cleanup:
            cleanup.callback(temporary.unlink, missing_ok=True)
            with open(temporary, "x", encoding="utf-8") as file:
                file.write("".join(f"{node}\n" for node in nodes))
                file.flush()
                os.fsync(file.fileno())
            # The folder is private. Its owner must be able to read what root has written.
            temporary.chmod(0o644)
            if _read_ca(self.folder / "ca.pem") == self.ca:
                temporary.replace(self.folder / name)


@dataclass(frozen=True)
class _Record:
    """What this machine remembers about an enrolled node. If the file is damaged, only the port is known."""

    port: int
    listen: str = ""
    cluster: str = ""
    directory: str = ""
    mount: str = ""

    @property
    def folder(self) -> Path:
        return Path(self.directory, "credentials")

    @property
    def is_present(self) -> bool:
        return bool(self.cluster) and _read_cluster(self.folder) == self.cluster

    @property
    def is_deleted(self) -> bool:
        """Whether the directory is gone although its disk is mounted."""
        try:
            os.lstat(self.directory)
        except OSError as error:
            return isinstance(error, FileNotFoundError) and bool(self.mount) and os.path.ismount(self.mount)
        return False


class _LoginLookup:
    """Finds the login for the addresses that the user has named, if any. All clients follow the same rules."""

    def __init__(self, names: list[str], has_ca: bool, is_token: Callable[[str], bool]) -> None:
        self._is_token = is_token
        self._names = names
        self._has_ca = has_ca
        self._data = _variable("JOBNODE_DATA_DIR")
        home = _variable("XDG_CONFIG_HOME") or _variable("APPDATA") or (_variable("HOME") and f"{_variable('HOME')}/.config")
        self._of_user = [Path(home, "jobnode", "login")] if home else []
        self._working = Path("jobnode-data/credentials")
        # For errors: why a login that exists is not used.
        self.hint = ""
        # The user's token may be for a recorded node, so another at its address gets it only if it asks for one.
        self.withholds_token = False

    def find(self) -> _Login | None:
        for folder in self._list_folders():
            # Unlike Path.is_file, this also answers for a folder that belongs to somebody else.
            if not os.path.isfile(folder / "nodes"):
                continue
            reason = self._find_objection(folder)
            if not reason:
                login = _Login(folder, folder in self._of_user)
                if login.is_for(self._names):
                    self._warn_of_other_node(login)
                    return login
                reason = "none of its nodes answers at that address"
            self.hint = self.hint or f"The login in {folder.absolute()} is not used, because {reason}."
        if not self._names and not self._has_ca:
            self._require_no_record()
        return None

    @functools.cached_property
    def _records(self) -> list[_Record]:
        named = self._data and os.path.realpath(self._data)
        meant = [each for each in _read_records() if not named or (each.directory and os.path.realpath(each.directory) == named)]
        latest = list({record.directory: record for record in meant}.values())[::-1]
        # The nodes that scripts have deleted must not hide the machine's own.
        return [each for each in latest if len(latest) == 1 or each.port == _port_of(_DEFAULT_NODE) or not each.is_deleted]

    def _list_folders(self) -> Iterator[Path]:
        if self._data:
            yield from [Path(self._data, "credentials"), *self._of_user]
            return
        yield from [*self._of_user, Path("/var/lib/jobnode/credentials"), self._working]
        yield from (record.folder for record in self._choose_records() if record.is_present)

    def _choose_records(self) -> list[_Record]:
        """Without an address: the node on the default port, or else the only one. A script's own node comes before the latter."""
        port = _port_of(self._names[0] if self._names else _DEFAULT_NODE)
        on_port = [record for record in self._records if record.port == port]
        # Records with one address are of nodes that take turns there, or of cloned machines that share a home.
        if self._names or (on_port and len({record.listen for record in on_port if record.is_present}) <= 1):
            return on_port
        is_only_node = len({record.listen for record in self._records}) == 1
        if is_only_node and (self._data or not (glob.glob("jobnode-data/*") or _is_default_open())):
            return self._records
        return []

    def _find_objection(self, folder: Path) -> str | None:
        if self._has_ca:
            return "a CA is given"
        if not _are_https(self._names):
            return "the address is not for HTTPS"
        if folder in self._of_user:
            # The container image sets the variable even if no node runs.
            names_node = self._data and (self._data != "/data" or glob.glob("/data/*"))
            return "JOBNODE_DATA_DIR is set" if names_node and not self._names else None
        if folder == self._working and not self._data:
            if not {folder.parent.lstat().st_uid, folder.lstat().st_uid} <= _trusted_users():
                return "it belongs to another user, and JOBNODE_DATA_DIR does not name it"
        nodes = _read_text(folder / "nodes")
        present = [record.folder for record in self._records if record.is_present and not self._data]
        if not (recorded := [other for other in present if _read_if_present(other / "nodes") == nodes]):
            return None
        # A record may be stale, so the node that answers decides.
        login = _Login(folder, is_of_user=False)
        is_own = login.is_node_at(_url(login.nodes[0], "https"))
        if is_own is None and not any(map(folder.samefile, recorded)):
            return "this machine has recorded another node at its address"
        return "another node answers at its address" if is_own is False else None

    def _require_no_record(self) -> None:
        """If a recorded node is meant but has no login, only a node without TLS can still be used in its place."""
        chosen, default_port = self._choose_records(), _port_of(_DEFAULT_NODE)
        if chosen and chosen[0].port == default_port and not self._data and _is_live(_DEFAULT_NODE, over_tls=False):
            if chosen[0].is_present:
                self._warn_of_stopped_node(chosen[0])
            self.withholds_token = True
            return
        reason = f" {self.hint}".rstrip()
        if directories := " and ".join(record.directory for record in self._records if record.directory):
            self.hint = f"This machine's records name {directories}. To use such a node, set JOBNODE_DATA_DIR to it.{reason}"
        for record in chosen[:1]:
            self.hint = (
                f"This machine's node on port {record.port} has no credentials that this user can read. "
                f"'jobnode status' says what to do.{reason}")
            if self._data or record.port == default_port:
                raise OSError(self.hint)

    def _warn_of_stopped_node(self, record: _Record) -> None:
        notice = f"this machine's node in {record.directory} is not running, and another answers at {_DEFAULT_NODE}, without TLS."
        if self._is_token(_read_if_present(record.folder / "token").strip()):
            raise OSError(f"{notice} It does not get that node's token.")
        _warn(f"{notice} That one is used.")

    def _warn_of_other_node(self, login: _Login) -> None:
        if self._names or self._data or login.nodes == [_DEFAULT_NODE] or not _is_default_open():
            return
        is_node = _is_live(_DEFAULT_NODE, over_tls=False) or _is_live(_DEFAULT_NODE, over_tls=True)
        if is_node and not _fetch_certificate(_url(_DEFAULT_NODE, "https"), login.ca):
            _warn(f"the node at {_DEFAULT_NODE} is not used. {login.origin}")


def _trusted_users() -> set[int]:
    """Root, this user, and the one who ran sudo. On Windows, every file's owner is 0."""
    user = os.geteuid() if hasattr(os, "geteuid") else 0
    caller = _variable("SUDO_UID")
    return {0, int(caller) if user == 0 and caller.isdecimal() else user}


def _list_record_folders() -> list[str]:
    """The machine's folders, this user's, and under sudo those of both users."""
    state = _variable("XDG_STATE_HOME")
    if sys.platform == "win32":
        return [os.path.join(state or _variable("LOCALAPPDATA"), "jobnode")]
    states = [state if os.path.isabs(state) else os.path.expanduser("~/.local/state")]
    users = {str(user) for user in _trusted_users()}
    if os.geteuid() == 0 and len(users) > 1:
        accounts = [line.split(":") for line in _read_if_present("/etc/passwd").splitlines()]
        states += [f"{account[5]}/.local/state" for account in accounts if len(account) > 5 and account[2] in users]
    return [_MACHINE_RECORDS, f"{_MACHINE_RECORDS}/users", *(f"{each}/jobnode" for each in states)]


def _read_records() -> list[_Record]:
    """Returns this machine's records that no other user can have planted, the oldest first."""
    found: list[tuple[float, _Record]] = []
    for folder in filter(os.path.isabs, _list_record_folders()):
        for path in glob.glob(os.path.join(glob.escape(folder), "node-*")):
            name = re.fullmatch(r"node-(\d+)-[^-]{8}", os.path.basename(path))
            # A starting node replaces its record.
            with contextlib.suppress(FileNotFoundError):
                file = os.lstat(path)
                is_trusted = folder == _MACHINE_RECORDS or file.st_uid in _trusted_users()
                if name and is_trusted and stat.S_ISREG(file.st_mode) and (record := _read_record(path, int(name[1]))):
                    found.append((file.st_mtime, record))
    return [record for _, record in sorted(found, key=lambda each: each[0])]


def _read_record(path: str, port: int) -> _Record | None:
    """Returns None for the record of another machine that shares this home."""
    head, _, directory = _read_if_present(path).partition("\ndata-dir ")
    fields = dict(line.partition(" ")[::2] for line in head.split("\n"))
    if not directory.endswith("\n") or not os.path.isabs(directory) or "\0" in directory:
        return _Record(port)
    if not path.startswith(f"{_MACHINE_RECORDS}/") and fields.get("machine") != _machine_id():
        return None
    return _Record(port, fields.get("listen", ""), fields.get("cluster", ""), directory[:-1], fields.get("mount", ""))


def _read_cluster(folder: Path) -> str:
    """The fingerprint of a login's CA."""
    return ",".join(hashlib.sha256(ca).hexdigest() for ca in _read_certificates(folder / "ca.pem"))


def _machine_id() -> str:
    """The XXH32 of the system's ID, which has 32 digits; empty if there is none."""
    digits = _read_if_present("/etc/machine-id").strip().encode()
    if len(digits) != 32:
        return ""
    prime1, prime2, prime3, mask = 2654435761, 2246822519, 3266489917, 0xFFFFFFFF

    def rotate(value: int, bits: int) -> int:
        return value << bits | (value & mask) >> (32 - bits)

    lanes = [prime1 + prime2, prime2, 0, -prime1]
    for i in range(8):
        lanes[i % 4] = rotate(lanes[i % 4] + int.from_bytes(digits[4 * i:4 * i + 4], "little") * prime2, 13) * prime1
    mixed = (sum(map(rotate, lanes, (1, 7, 12, 18))) + len(digits)) & mask
    for shift, factor in (15, prime2), (13, prime3), (16, 1):
        mixed = (mixed ^ mixed >> shift) * factor & mask
    return f"{mixed:08x}"


def _is_default_open() -> bool:
    with socket.socket() as probe:
        probe.settimeout(_CONNECT_DELAY_SECONDS)
        return probe.connect_ex(("127.0.0.1", _port_of(_DEFAULT_NODE))) == 0


def _trust_anybody() -> ssl.SSLContext:
    """For probes, which send no secret."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _is_live(name: str, over_tls: bool) -> bool:
    _, host, port = _origin_of(_url(name, "https"))
    connection = http.client.HTTPConnection(host or "", port, timeout=_PROBE_SECONDS)
    if over_tls:
        connection = http.client.HTTPSConnection(host or "", port, timeout=_PROBE_SECONDS, context=_trust_anybody())
    with contextlib.suppress(*_TRANSPORT_ERRORS), contextlib.closing(connection):
        connection.request("GET", "/livez")
        return connection.getresponse().status == 200
    return False


def _fetch_certificate(url: str, ca: str | None) -> bytes | None:
    """Returns the certificate at an address, unless a CA is given and has not signed it. No request is sent."""
    _, host, port = _origin_of(url)
    context = _tls_context(ca, checks_name=False) if ca else _trust_anybody()
    try:
        with _connect((host or "", port), _PROBE_SECONDS, None) as plain:
            with context.wrap_socket(plain, server_hostname=host) as secure:
                return secure.getpeercert(binary_form=True)
    except OSError:
        return None


def _common_name_of(certificate: bytes) -> bytes:
    """A node's name outlasts a renewal. In DER, it follows the issuer's, after its OID (2.5.4.3), a tag and a length."""
    parts = certificate.split(b"\x06\x03\x55\x04\x03")
    return parts[2][2:2 + parts[2][1]] if len(parts) > 2 else b""


# ---- Requests ----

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


class _Nodes:
    """Chooses the address for the next request. The `given` addresses come first, and define the cluster.

    Another cluster may listen at a discovered address, as when the given one is a tunnel. So the client moves there only after a
    probe has found a node ID that it knows. Threads share this state without a lock, so collections are replaced, not changed.
    """

    def __init__(self, given: list[str], http: _Http) -> None:
        self.given = given
        self.discovered: list[str] = []
        self.http = http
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

    @property
    def knows_others(self) -> bool:
        return len(self.given) + len(self.discovered) > 1 or len(self._ids) > 1

    def choose(self, limit: float) -> str:
        if self._search and self._awaits_search:
            self._search.join(min(3 * _PROBE_SECONDS + 1, limit - time.monotonic()))
        if self._current not in self.given and time.monotonic() >= self._return_at:
            self._return_at = time.monotonic() + _RETURN_SECONDS
            _start_probe(self._return_to_given)
        return self._current

    def learn(self, reporter: str, status: dict[str, Any]) -> bool:
        """Adopts the nodes that may vote. Returns False instead for a status from a discovered address in another cluster."""
        members = status["nodes"]
        ids = frozenset(node["id"] for node in [status.get("node", {}), *members] if node.get("id"))
        is_same_cluster = not ids.isdisjoint(self._ids)
        if not is_same_cluster and reporter not in self.given:
            if reporter not in self._foreign:
                self._foreign |= {reporter}
                _warn(f"{reporter} belongs to another cluster, so it is not used.")
            return False
        advertised = [node["apiAddress"] for node in members if not node.get("computeOnly")]
        addresses = [_url(address, reporter.split("://")[0]) for address in advertised if address]
        # A node without a leader, or a new leader, may not know every node yet.
        is_partial = not status.get("leader") or not members or not all(advertised)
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
            with self.http.open("GET", f"{node}/status", {"Accept": "application/json"}, None, _PROBE_SECONDS) as response:
                is_usable = self.learn(node, json.load(response))
        except (*_TRANSPORT_ERRORS, Refused, AttributeError, LookupError, TypeError, ValueError):
            # Nothing listens there, or something other than a node does.
            is_usable = False
        answers.put(node if is_usable else None)


class _OutageReport:
    """Reports each outage once, however many requests meet it, and then its end."""

    def __init__(self) -> None:
        self._began_at = math.inf
        self._is_reported = False

    def add(self, failure: str, is_urgent: bool) -> None:
        now = time.monotonic()
        self._began_at = min(self._began_at, now)
        if (is_urgent or now - self._began_at >= _MIN_OUTAGE_SECONDS) and not self._is_reported:
            self._is_reported = True
            _warn(f"{failure} Retrying.")

    def end(self) -> None:
        self._began_at = math.inf
        if self._is_reported:
            self._is_reported = False
            _warn("the cluster answers again.")


class _Connection:
    """The transport of a `Cluster`: it repeats each request, on one node or another, until there is a final answer."""

    def __init__(
        self, node: str | Iterable[str] | None, token: str | None, ca_file: str | os.PathLike[str] | None, retry_timeout: float,
    ) -> None:
        node = _variable("JOBNODE_NODE") or None if node is None else node
        ca_file = _variable("JOBNODE_CA") if ca_file is None else ca_file
        self._names = [] if node is None else _split_addresses(node)
        self._has_ca = bool(ca_file)
        given = [_url(name, "https" if ca_file else "http") for name in self._names or [_DEFAULT_NODE]]
        self._nodes = _Nodes(given, _Http(token, ca_file, given))
        # Why a login is not used, until a request has succeeded without it.
        self._hint = ""
        self._find_login()
        self._retry_timeout = retry_timeout
        self._discover_at = 0.0
        self._is_supported = False
        self._report = _OutageReport()
        # The time of the first failure since any request last succeeded, and the latest error.
        self._outage: tuple[float, Exception] | None = None

    def __getstate__(self) -> dict[str, Any]:
        """Monotonic time is not comparable across machines."""
        return {**vars(self), "_discover_at": 0.0, "_outage": None, "_report": _OutageReport()}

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
        `read` receives the JSON of a successful response. A Refused that it raises is handled like an error response.
        """
        is_status = path == "/status"
        if not is_status:
            self._discover_if_due(limit)
        headers = _to_headers(body, media_type, key, "own-jobs" if own_jobs else prefer)
        start = body.tell() if body else 0
        repeats, poll_end, retry_end = 0, time.monotonic() + wait, math.inf
        failures: dict[str, Exception] = {}
        while True:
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
                    with nodes.http.open(method, f"{node}{path}?{parameters}", headers, body, timeout, limit.abort) as response:
                        found = read(parse(response))
                if is_status:
                    self._learn(nodes, node, found)
                else:
                    # A node without a leader has a status too.
                    self._report.end()
                nodes.succeed(node)
                self._hint = ""
                self._outage = None
                return found
            except (urllib.error.HTTPError, Refused) as rejection:
                error = rejection if isinstance(rejection, Refused) else _parse_error(rejection)
                may_be_old = not is_status and _is_unknown_to_node(error) and repeats < _OLD_NODE_REPEATS
                if may_be_old and (repeats > 0 or self._is_mostly_upgraded(limit)):
                    repeats += 1
                    continue
                if error.kind == "https-required":
                    # That is a fault of the address, and another one may work.
                    error = ConnectionError(str(error))
                elif self._origin:
                    error = Refused(error.status, error.kind, f"{error}{self._origin}")
                if _is_final(error):
                    raise error from None
                delay = _retry_delay(None if isinstance(rejection, Refused) else rejection.headers.get("Retry-After"))
            except _TRANSPORT_ERRORS as problem:
                error = problem
                delay = random.uniform(0.1, 0.2)
            # An attempt that the caller has cut short says nothing about the node.
            if limit.abort:
                limit.abort.check()
            if limit.has_passed or not node:
                raise TimeoutError(f"The timeout passed before the cluster had answered: {error}")
            self._report_failure(node, error)
            # Backpressure is no fault of the address.
            is_backpressure = isinstance(error, Refused) and error.status == 429
            if not is_backpressure:
                # Whatever answers next may be another cluster, as after a restore.
                self._discover_at = 0.0
            now = time.monotonic()
            self._outage = (self._outage or (now, error))[0], error
            wait, retry_end = 0, min(retry_end, now + self._retry_timeout)
            failures = {address: failures[address] for address in failures if address in nodes.given} | {node: error}
            if now >= retry_end:
                raise self._choose_failure(failures)
            if not is_backpressure:
                nodes.fail_over(node, responded=isinstance(error, Refused))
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
        error = failures[node]
        if not self._origin or not isinstance(error, OSError):
            return error
        # The class and the number stay, since programs catch them.
        message = self._describe_unreachable(node, error)
        if not isinstance(error, urllib.error.URLError):
            return type(error)(error.errno, message) if error.errno else type(error)(message)
        explained = _Unreachable(error.reason)
        explained.message = message
        return explained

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
            if node.get("alive") and _OUTDATED.match(node["version"]):
                self._is_supported = False
                raise Refused(501, "node-outdated", (
                    f"{node['apiAddress'] or node['address']} runs jobnode {node['version']}, and this library needs 0.14 or "
                    "later. Stop all nodes and start them with this library's version, or upgrade the cluster to 0.16 first."))
        self._is_supported = True

    def _is_mostly_upgraded(self, limit: _Deadline) -> bool:
        """Whether at least half of the nodes are newer than the oldest, so that a load balancer will soon pick one of them."""
        found = [re.match(r"(\d+)\.(\d+)", node.get("version") or "") for node in self.status(limit)["nodes"]]
        versions = [(int(version[1]), int(version[2])) for version in found if version]
        return bool(versions) and 2 * versions.count(min(versions)) <= len(versions)

    def _report_failure(self, node: str, error: Exception) -> None:
        """A timeout is reported at once, as is an address that has never answered. A full queue is no outage."""
        if not isinstance(error, Refused):
            is_timeout = isinstance(getattr(error, "reason", error), socket.timeout)
            self._report.add(self._describe_unreachable(node, error), is_urgent=is_timeout or not self._nodes.has_answered)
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


# ---- Cluster ----

class Cluster:
    """A client for one cluster.

    `node` is one or more nodes, as "host:port" or URL, from which the client discovers the others; or a load balancer.
    `token` is an API token, and `ca_file` the certificate of a private CA, which also makes HTTPS the default.
    Where these are None, they come from JOBNODE_NODE, JOBNODE_TOKEN_FILE or JOBNODE_TOKEN, and JOBNODE_CA, or else from what
    `jobnode login` has saved, as in the CLI.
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
        # Senders of failed `enqueue_many` calls without a key, by process ID and batch.
        self._stopped_senders: dict[tuple[int, str | None], list[str]] = {}
        # Keys of failed `enqueue_many` calls that had read jobs.
        self._unfinished_keys: set[str] = set()

    def __getstate__(self) -> dict[str, Any]:
        """Drops per-process state when pickling."""
        return {**vars(self), "_unresolved_pulls": {}, "_stopped_senders": {}, "_unfinished_keys": set()}

    def enqueue(
        self, data: Data, iterations: int | str, *, name: str | None = "", batch: str | None = "", priority: int = 0,
        key: str | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
    ) -> str:
        """Enqueues a job and returns its ID. Repeating the call with the same `key`, even after a restart, creates no duplicate.

        `data` is text or bytes, or for data of any size, a `pathlib.Path`, an open file or a generator of bytes.
        Only its digest is sent, except for short text and bytes. A stream that an earlier call has read is rewound or refused.
        With `proof`, the cluster keeps the job's checkpoints, which the `proof` method returns. `hash` is sha512 or sha256.
        """
        settings, key = _to_settings(iterations, batch, priority, proof, hash), key or str(uuid.uuid4())
        if isinstance(data, (str, bytes, bytearray)) and len(data) <= _TINY_BYTES:
            return _upload(self._connection, data, {**settings, "name": name or ""}, key)
        # As a header, which is how uploads send it, the key loses surrounding white space.
        trimmed = key.strip(" \t")
        slot: Any = _shared.files if isinstance(data, os.PathLike) else contextlib.nullcontext()
        with slot, _Submission(self._connection, settings, lambda index, size: trimmed) as submission:
            submission.add(name or "", data, is_stable=False)
        return str(submission.ids[0])

    def enqueue_many(
        self, jobs: Iterable[Data | tuple[str, Data]] | Mapping[str, Data], iterations: int | str, *,
        batch: str | None = "", priority: int = 0, key: str | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
    ) -> list[str]:
        """Enqueues many jobs and returns their IDs in input order. Much faster than calling `enqueue` in a loop.

        Each job is data as for `enqueue`, or a (name, data) pair. For a path, the name defaults to the file name.
        The first failure raises EnqueueError. Repeating the call with the same jobs and `key` creates only the missing ones.
        If the call had no key, use that of its error. A KeyboardInterrupt gets the attribute `key` too.

        After a failure, the `batch` is incomplete until such a repeat succeeds. Without a key, this client's next call for the
        batch also completes it.
        """
        if isinstance(jobs, (str, bytes, bytearray, memoryview, os.PathLike)):
            raise TypeError("enqueue_many takes a collection of jobs, such as a list or Path.iterdir(). For one, use enqueue.")
        with contextlib.ExitStack() as reads:
            items: Iterable[Any] = jobs.items() if isinstance(jobs, Mapping) else jobs
            if isinstance(jobs, Iterator):
                items = _read_once(jobs, jobs, reads)
            slot, is_new = (os.getpid(), batch), False
            if not key:
                try:
                    key = f"generated:{self._stopped_senders[slot].pop()}:{uuid.uuid4().hex}"
                except LookupError:
                    key, is_new = f"generated:{uuid.uuid4().hex[:12]}:{uuid.uuid4().hex}", True
            keys: Callable[[int, int | None], str] = _JobKeys(self._connection, key).next
            source = f"enqueue_many with key {_short_hash(key)}"
            if generated := _GENERATED_KEY.fullmatch(key):
                source, prefix = f"enqueue_many without a key ({generated[1]})", generated[2]
                keys = lambda index, size: f"{prefix}-{index}"  # noqa: E731
                with contextlib.suppress(LookupError, ValueError):
                    self._stopped_senders[slot].remove(generated[1])
            submission = _Submission(self._connection, _to_settings(iterations, batch, priority, proof, hash), keys)
            sender = _SenderLease(self._connection, batch, source)
            try:
                sender.start(len(jobs) if isinstance(jobs, Sized) else 0)
                with submission:
                    for job in items:
                        name, data = job if isinstance(job, tuple) else (_name_of(job), job)
                        # A generator may change a file once it is resumed.
                        submission.add(_to_name(name or ""), data, is_stable=isinstance(jobs, (list, tuple, set, dict)))
                if key in self._unfinished_keys and not submission.ids and not isinstance(jobs, Sized):
                    raise ValueError("The failed call with this key had jobs, and this one has none: produce them again.")
                sender.finish()
            except BaseException as error:
                if not isinstance(error, Exception):
                    vars(error)["key"] = key
                if submission.ids:
                    self._unfinished_keys.add(key)
                # A first call that has certainly created nothing should leave no trace in the batch.
                is_void = is_new and not any(submission.ids) and (not submission.has_sent or _is_final(error))
                is_withdrawn = sender.stop(withdraw=is_void)
                if generated and batch and not is_withdrawn:
                    self._stopped_senders.setdefault(slot, []).append(generated[1])
                if isinstance(error, Exception):
                    raise submission.stopped_by(error, key=key) from error
                raise
            self._unfinished_keys.discard(key)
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
        if key:
            return _pull(self._connection, top, source, lease, key, wait=wait)
        end = time.monotonic() + wait
        while True:
            if lease is None:
                found = self._take(top, source, wait)
            else:
                found = _pull(self._connection, top, source, lease, _new_pull_key(), wait=wait)
            # A poll ends early if it had to be repeated.
            wait = end - time.monotonic() - 0.2
            if found or wait <= 0:
                return found
            time.sleep(0.2)

    def _take(self, top: int, source: dict[str, str], wait: float) -> list[Result]:
        """Pulls without a lease. The results of failed pulls come first."""
        slot = os.getpid(), source["batch"], source.get("client")
        while True:
            try:
                key, is_retry = self._unresolved_pulls[slot].pop(), True
            except LookupError:
                key, is_retry = _new_pull_key(), False
            try:
                found = _pull(self._connection, top, source, None, key, wait=0 if is_retry else wait)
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
            done += _settle(self._connection, "/ack", {}, ids[begin:begin + 4096])
        return done

    def process(
        self, handler: Callable[[Result], object], *, concurrency: int = 1, count: int | None = None, batch: str = "",
        client: str = _UNSET, lease: float = 60, retry_delay: float = 1,
        on_failure: Callable[[Result, Exception], object] | None = None, stop: threading.Event | None = None,
    ) -> None:
        """Calls `handler` for each result, and acknowledges the result once it has returned. A Future is waited for.

        Returns after `count` successes, or once `stop` is set and the running handlers have ended. Up to `concurrency` handlers
        run at once: one on the calling thread, and the others on threads of their own. Leases are renewed meanwhile.

        If the handler raises an exception, `on_failure` is called, or else a warning is logged. The result is delivered again
        after `retry_delay` seconds, and after twice as long each time. An exception from `on_failure` ends the call.
        """
        for function in handler, on_failure:
            _require_plain_function(function)
        if not callable(handler):
            raise TypeError("process takes a function, which it calls with each result.")
        if not isinstance(concurrency, int) or concurrency < 1:
            raise ValueError("concurrency must be a whole number, and at least 1.")
        if count is not None and not (count == math.inf or (count >= 0 and count % 1 == 0)):
            raise ValueError("count must be a whole number, and at least 0. For no limit, omit it.")
        if not 0 <= retry_delay <= _MAX_LEASE_SECONDS:
            raise ValueError(f"retry_delay must be from 0 to {_MAX_LEASE_SECONDS} seconds.")
        if not lease or lease < 0:
            raise ValueError("lease must be a number of seconds. Without a lease, a result whose handler fails would be lost.")
        if not isinstance(batch, str):
            raise TypeError("batch must be a name. For the results of all batches, omit it.")
        source = {"batch": batch, **_to_query(client=client)}
        consumer = _Consumer(self, source, math.inf if count is None else count, lease, retry_delay, stop)
        work = functools.partial(_run_handlers, consumer, handler, on_failure)
        workers = [threading.Thread(target=work, name="jobnode handler", daemon=True) for _ in range(concurrency - 1)]
        try:
            for worker in workers:
                worker.start()
            work()
        finally:
            consumer.close(workers)

    def results(self, count: float, *, batch: str = "", lease: float = 60, client: str = _UNSET) -> Iterator[Result]:
        """Yields `count` results as they complete. Deprecated unless `count` is math.inf: use `process`.

        A result counts as processed when the loop asks for the next one. If the loop ends otherwise, the current result counts
        as failed, so `ack` it before a `break`. But the last of `count` results is acknowledged however the loop ends, unless it
        has been delivered before. Leases, retries and warnings are those of `process`.
        """
        global _has_warned_of_results
        if count != math.inf and not _has_warned_of_results:
            warnings.warn(
                "results(count) acknowledges its last result even if the loop's body fails. Use process(handler, count=...).",
                DeprecationWarning, stacklevel=2)
            _has_warned_of_results = True
        return self._yield_results(count, batch, lease, client)

    def _yield_results(self, count: float, batch: str, lease: float, client: str) -> Iterator[Result]:
        source = {"batch": batch, **_to_query(client=client)}
        while count > 0:
            # Results pulled before a fork belong to the parent, so a child goes on with a consumer of its own.
            consumer = _Consumer(self, source, count, lease, outlasts_outages=True)
            try:
                while result := consumer.next():
                    deliveries = result.deliveries or 1
                    if deliveries > 2:
                        _warn(f"{_describe_result(result)} was not processed in {deliveries - 1} deliveries. If it fails again, "
                              f"it is {_describe_retry(result, consumer.backoff(result))}. To drop it, acknowledge it.")
                    # The generator may never be resumed, as in next(cluster.results(1)).
                    is_processed = count == 1 and deliveries == 1
                    try:
                        yield result
                        is_processed = True
                    finally:
                        consumer.finish(result, None if is_processed else consumer.backoff(result))
                    count -= 1
            finally:
                consumer.close()

    def read(self, job: str) -> Job:
        """Returns a job's state without pulling its result."""
        return self._job(job, 0)

    def wait(self, job: str, timeout: float | None = None, *, stop: threading.Event | None = None) -> Job:
        """Waits until the job is finished. If that takes longer than `timeout` seconds, raises TimeoutError.

        Logs a warning if the job is paused. Once `stop` is set, ends its request, and raises concurrent.futures.CancelledError.
        """
        start = time.monotonic()
        end = start + (math.inf if timeout is None else timeout)
        last: Job | None = None

        def poll(limit: _Deadline) -> Job:
            # If other waits have all places, this one looks at once, and again whenever its age has doubled.
            now, places = time.monotonic(), _shared.waits
            turn = _Deadline(min(end, now + min(now - start + 0.05, 10)) if last else now, 0, limit.abort)
            if not turn.wait(lambda seconds: places.acquire(timeout=seconds)):
                return self._job(job, 0, limit)
            try:
                # The first poll is short, so that a pause is reported early.
                return self._job(job, min(20 if last else 2, max(0, end - time.monotonic())), limit)
            finally:
                places.release()

        with _stoppable(stop) as abort:
            while True:
                found, cause = _look(poll, end, last, abort)
                if found.state not in ("pending", "running"):
                    return found
                if found.paused and not (last and last.paused):
                    _warn_of_pause(f"job {job}")
                if time.monotonic() >= end:
                    raise TimeoutError(
                        f"The job is still {found.state} after {timeout} s. Wait for it again, or cancel it.") from cause
                last = found

    def proof(self, job: str, *, partial: bool = False) -> str:
        """Returns the proof of a completed job that was enqueued with `proof=True`, as `jobnode verify` reads it.

        With `partial`, an unfinished job has a proof too, of the iterations that it has done so far.
        """
        query = {"partial": "true"} if partial else {}
        path = f"/jobs/{urllib.parse.quote(job)}/proof"
        return str(self._connection.call("GET", path, query, parse=lambda body: body.read().decode()))

    def jobs(
        self, *, batch: str = _UNSET, search: str = _UNSET, state: str = _UNSET, client: str = _UNSET, all_clients: bool = False,
    ) -> Iterator[Job]:
        """Lists the caller's jobs, or those of `client` or `all_clients`. The other filters are those of `cancel_jobs`."""
        query = _to_query(batch=batch, search=search, state=state, limit=1000)
        for page in self._pages("/jobs", query, _Scope(self._connection, client, all_clients)):
            yield from map(_to_job, page["jobs"])

    def batches(self, *, client: str = _UNSET, all_clients: bool = False) -> list[Batch]:
        """Lists the caller's batches, or those of `client` or `all_clients`, sorted by name."""
        return self._list_batches({}, _Scope(self._connection, client, all_clients), _NO_DEADLINE)

    def batch(self, name: str, *, client: str = _UNSET, all_clients: bool = False) -> Batch:
        """Returns the caller's part of a batch, or that of `client` or `all_clients`. An unknown batch raises Refused."""
        return self._batch(name, _Scope(self._connection, client, all_clients), _NO_DEADLINE)

    def wait_batch(
        self, name: str, timeout: float | None = None, *, on_progress: Callable[[Batch], object] | None = None,
        client: str = _UNSET, all_clients: bool = False, stop: threading.Event | None = None,
    ) -> Batch:
        """Waits until `batch(name)` has no unfinished jobs and no senders. Check its `cancelled`: those jobs have no result.

        Raises IncompleteBatch if a sender has stopped, and TimeoutError after `timeout` seconds. Logs a warning if the batch is
        paused. `on_progress` is called with the batch at least every two seconds; an exception from it ends the wait.
        `stop` works as in `wait`.
        """
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        delay, scope = 0.05, _Scope(self._connection, client, all_clients)
        last: Batch | None = None
        with _stoppable(stop) as abort:
            while True:
                found, cause = _look(functools.partial(self._batch, name, scope), end, last, abort)
                if on_progress:
                    on_progress(found)
                if found.state == "incomplete":
                    raise IncompleteBatch(_describe_incomplete(found))
                if found.pending == 0 and not found.senders:
                    return found
                if found.state == "paused" and not (last and last.state == "paused"):
                    _warn_of_pause(f"batch {name}")
                left = end - time.monotonic()
                if left <= 0:
                    raise TimeoutError(
                        f"Batch {name} is still {found.state} after {timeout} s. Wait for it again, or cancel it.") from cause
                _Deadline(end, abort=abort).sleep(delay)
                delay, last = min(2, 1.5 * delay), found

    def batch_results(self, name: str, *, pull: bool = False, client: str = _UNSET, all_clients: bool = False) -> list[Result]:
        """Returns every result of `batch(name)` in the order sent, pulled or not. It does not wait, and can be repeated.

        Raises IncompleteBatch unless the list is complete. Otherwise, `pull` also takes the results out of the queue, and the
        superseded ones with them. Logs a warning if a name has different results or was shortened, if the list has more than
        its last run sent, and if other clients have jobs in the batch.
        """
        scope = _Scope(self._connection, client, all_clients)
        pages = list(self._pages("/results", _to_query(batch=name), scope))
        jobs, expired = [job for page in pages for job in page["jobs"]], pages[-1]["expired"]
        results = [_to_result({**job, "batch": name}) for job in jobs if job["result"]]
        _warn_of_names(results)
        _warn_of_content(pages[-1])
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
        return self._connection.status(_NO_DEADLINE)

    def _pages(self, path: str, query: dict[str, str], scope: _Scope, limit: _Deadline = _NO_DEADLINE) -> Iterator[Any]:
        page = scope.get(path, query, limit)
        yield page
        while page["nextCursor"]:
            page = scope.get(path, {**query, "cursor": page["nextCursor"]}, limit)
            yield page

    def _list_batches(self, filters: dict[str, str], scope: _Scope, limit: _Deadline) -> list[Batch]:
        """May return more than `filters` select: nodes up to 0.16 can only list all batches at once."""
        try:
            pages = self._pages("/batches", {**filters, "limit": "1000"}, scope, limit)
            batches = [_to_batch(found) for page in pages for found in page["batches"]]
        except Refused as rejection:
            if rejection.kind != "parameter-invalid":
                raise
            batches = list(map(_to_batch, scope.get("/batches", {}, limit)))
        return sorted(batches, key=lambda batch: batch.name.encode("utf-16-be"))

    def _batch(self, name: str, scope: _Scope, limit: _Deadline) -> Batch:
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

    def _job(self, job: str, wait: float, limit: _Deadline = _NO_DEADLINE) -> Job:
        return _to_job(self._connection.call("GET", f"/jobs/{urllib.parse.quote(job)}", {}, wait=wait, limit=limit))


def _look(
    read: Callable[[_Deadline], _State], end: float, last: _State | None, abort: _Abort | None,
) -> tuple[_State, TimeoutError | None]:
    """Reads a state for a wait that lasts until `end`. If that passes first, returns the last state and the timeout."""
    limit = _Deadline.of_wait(end, last is not None, abort)
    try:
        return read(limit), None
    except TimeoutError as error:
        if not (last and limit.has_passed):
            raise
        return last, error


# ---- Sending ----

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
        # A request without a response may have created jobs that `ids` lacks.
        self.has_sent = False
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
                    stream = _stream(_claim(data, files), files)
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

    def stopped_by(self, error: Exception, summary: str = "Stopped after {}", key: str | None = None) -> EnqueueError:
        advice = " Repeating the call does that." if getattr(error, "kind", "") == "run-ended" else ""
        message = f"{summary.format(_count(sum(map(bool, self.ids)), 'job'))}: {error}{advice}"
        return EnqueueError(message, self.ids, self.unreadable, key)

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
        self.has_sent = self.has_sent or bool(jobs)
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
            _warn_of_unlisted(entries)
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
        # A registration without a response may have taken effect.
        self._may_be_registered = False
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
            self._may_be_registered = True
            try:
                begun = self._send("POST", {**query, **run})
            except Refused as rejection:
                self._may_be_registered = not _is_final(rejection)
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

    def stop(self, withdraw: bool = False) -> bool:
        """Leaves an unfinished batch incomplete at once, rather than when the lease expires. Best effort.

        With `withdraw`, removes the sender instead, and returns whether it is gone.
        """
        self._stopped.set()
        if self._heartbeat.is_alive():
            # A heartbeat in flight would revive the lease.
            self._heartbeat.join()
        if withdraw:
            return not self._may_be_registered or self._try_send("DELETE", {})
        if self._is_registered:
            self._try_send("PUT", {"lease": "0"})
        return False

    def _renew(self) -> None:
        while not self._stopped.wait(2):
            self._try_send("PUT", {"lease": "10s"})

    def _try_send(self, method: str, query: dict[str, Any]) -> bool:
        try:
            self._send(method, query, _Deadline(time.monotonic() + 2))
        except (Refused, *_TRANSPORT_ERRORS):
            return False
        return True

    def _send(self, method: str, query: dict[str, Any], limit: _Deadline = _NO_DEADLINE) -> dict[str, Any]:
        query = {"batch": self._batch, **self._origin, **query}
        return dict(self._connection.call(method, "/senders", query, io.BytesIO(), limit=limit, is_upkeep=method == "PUT"))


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
    _warn_of_unlisted([response])
    return str(response["id"])


# ---- Consuming ----

@dataclass(eq=False)
class _Pull:
    """One leased pull. The node leases its results together, and a repeat with its key sets that lease anew."""

    key: str = ""
    top: int = 1
    # The results that are waiting or running, by ID.
    unfinished: dict[str, Result] = field(default_factory=dict)
    # The IDs that are still to be acknowledged.
    succeeded: list[str] = field(default_factory=list)
    # The IDs that are still to be handed back, by their delay in seconds. That is None for those that were not started.
    returned: dict[float | None, list[str]] = field(default_factory=dict)
    lease: float = 0
    # What the node has answered.
    size: int = 0
    can_nack: bool = False
    # The IDs of the results whose previous lease has expired.
    expired: set[str] = field(default_factory=set)
    # If it is isolated, no other pull starts before that time, unless this one has ended.
    is_isolated: bool = False
    alone_until: float = -math.inf
    # Of the request in progress.
    limit: _Deadline = _NO_DEADLINE
    # Set once no result is unfinished, and once nothing is left to tell the node.
    ended: threading.Event = field(default_factory=threading.Event)
    settled: threading.Event = field(default_factory=threading.Event)

    @contextlib.contextmanager
    def sending(self, limit: _Deadline) -> Iterator[None]:
        self.limit = limit
        outer = _current_pull.set(self)
        try:
            yield
        finally:
            _current_pull.reset(outer)


# A consumer calls `Cluster.pull` and `Cluster.ack`, which a subclass may override. So it cannot pass them more arguments.
_current_pull: contextvars.ContextVar[_Pull | None] = contextvars.ContextVar("jobnode pull", default=None)


class _Queue(Protocol):
    """What a consumer needs of its `Cluster`."""

    _connection: _Connection

    def pull(self, top: int, *, lease: float, wait: float, key: str, batch: str = ..., client: str = ...) -> list[Result]:
        ...

    def ack(self, ids: list[str]) -> list[str]:
        ...

    def _batch(self, name: str, scope: _Scope, limit: _Deadline) -> Batch:
        ...

    def _list_batches(self, filters: dict[str, str], scope: _Scope, limit: _Deadline) -> list[Batch]:
        ...


class _Consumer:
    """Leases results for `process` and `results`, which take each with `next`, and report its end with `finish`.

    Each pull has a thread that sends all its requests, so that no renewal can overtake the final lease.
    With `outlasts_outages`, a request that fails while its pull is still open is only worth a warning.
    """

    def __init__(
        self, cluster: _Queue, source: dict[str, str], count: float, lease: float, retry_delay: float = 1,
        stop: threading.Event | None = None, outlasts_outages: bool = False,
    ) -> None:
        self._cluster = cluster
        self._connection = cluster._connection
        self._source = source
        self._lease = lease
        self._retry_delay = retry_delay
        self._stop = stop or threading.Event()
        self._outlasts_outages = outlasts_outages
        self._process = os.getpid()
        self._warning = ""
        self._has_reported_retries = False
        # The first ends the search for results, and the second all other requests.
        self._stopped = _Abort()
        self._closed = _Abort()
        # Guards the fields below and those of the pulls. No request is sent under it.
        self._changed = threading.Condition()
        self._needed = count
        self._pulls: list[_Pull] = []
        # How many pulls wait for their results, and how many handlers do.
        self._polling = 0
        self._idle = 0
        self._can_nack = False
        # A cluster before 0.28 needs a pull for each result, so each idle handler has its own for as long as they find any.
        self._pulls_overlap = False
        # See `_admit`.
        self._expired_taken = 0
        self._isolated = 0
        self._max_top = math.inf
        self._waiting: collections.deque[tuple[_Pull, Result]] = collections.deque()
        # By the object's identity: after a lost lease, two deliveries of one job can run at once.
        self._running: dict[int, _Pull] = {}
        self._success_times: collections.deque[float] = collections.deque(maxlen=1000)
        self._error: BaseException | None = None

    def backoff(self, result: Result) -> float:
        """Returns how many seconds a result stays out of the queue if this delivery fails."""
        return max(_MIN_LEASE_SECONDS, _double(self._retry_delay, result))

    def next(self) -> Result | None:
        """Waits for a result. Returns None once enough have succeeded, or the consumer has stopped."""
        if self._is_forked:
            return None
        with self._changed:
            while self._needed > 0 and not self._stopped.is_set():
                if self._stop.is_set():
                    self.stop()
                elif self._waiting:
                    pull, result = self._waiting.popleft()
                    self._running[id(result)] = pull
                    return result
                else:
                    self._idle += 1
                    try:
                        while self._may_pull():
                            self._start_pull()
                        # The caller's event cannot notify this condition.
                        self._changed.wait(0.1)
                    finally:
                        self._idle -= 1
        return None

    def finish(self, result: Result, delay: float | None) -> None:
        """Without a `delay`, the result has succeeded. Otherwise it should be delivered again after that many seconds."""
        if self._is_forked:
            return
        with self._changed:
            pull = self._running.pop(id(result))
            self._end(pull, result, pull.succeeded if delay is None else pull.returned.setdefault(delay, []))
            if delay is None:
                self._needed -= 1
                self._success_times.append(time.monotonic())
            if self._needed <= 0:
                self._changed.notify_all()

    def stop(self, error: BaseException | None = None) -> None:
        """Hands out no more results. `close` raises the first error."""
        if self._is_forked:
            if error:
                raise error
            return
        with self._changed:
            self._error = self._error or error
            self._stopped.set()
            self._return_waiting(lambda pull, result: True)
            self._changed.notify_all()

    def close(self, workers: Iterable[threading.Thread] = ()) -> None:
        """Waits for the running handlers, and then until the node knows how each result has ended."""
        if self._is_forked:
            return
        try:
            self.stop()
            for worker in filter(threading.Thread.is_alive, workers):
                worker.join()
            self._await_settlement()
        finally:
            self._closed.set()
        if self._error:
            raise self._error

    @property
    def _is_forked(self) -> bool:
        return os.getpid() != self._process

    @property
    def _is_complete(self) -> bool:
        """Whether the call ends because of its count. Its last acknowledgements then get the whole retry timeout."""
        return self._needed <= 0 and not self._stop.is_set() and not self._error

    def _await_settlement(self) -> None:
        end = math.inf
        for pull in list(self._pulls):
            if sys.is_finalizing() and pull.ended.is_set():
                # A loop that was left suspended is closed only after the other threads have been frozen.
                self._update(pull, _Deadline(time.monotonic() + _RELEASE_SECONDS))
                continue
            while not pull.settled.wait(0.1):
                if not self._is_complete:
                    end = min(end, time.monotonic() + _RELEASE_SECONDS)
                if time.monotonic() > end:
                    _warn_of_release(f"no answer within {_RELEASE_SECONDS} s")
                    return

    def _return_waiting(self, is_chosen: Callable[[_Pull, Result], bool]) -> None:
        with self._changed:
            for _ in range(len(self._waiting)):
                pull, result = self._waiting.popleft()
                if is_chosen(pull, result):
                    self._end(pull, result, pull.returned.setdefault(None, []))
                else:
                    self._waiting.append((pull, result))

    def _end(self, pull: _Pull, result: Result, outcome: list[str]) -> None:
        del pull.unfinished[result.id]
        outcome.append(result.id)
        if not pull.unfinished:
            pull.ended.set()

    def _may_pull(self) -> bool:
        if self._polling >= min(self._idle if self._pulls_overlap else 1, self._needed - len(self._running)):
            return False
        return not any(time.monotonic() < pull.alone_until and not pull.ended.is_set() for pull in self._pulls)

    def _start_pull(self) -> None:
        pull = _Pull(lease=self._lease)
        self._polling += 1
        self._pulls.append(pull)
        threading.Thread(target=self._run, args=[pull], name="jobnode pull", daemon=True).start()

    def _run(self, pull: _Pull) -> None:
        try:
            self._open(pull)
            self._keep(pull)
        except _Aborted:
            # `close` has given up, and has said so.
            pass
        except Exception as error:
            if self._stopped.is_set() and not self._is_complete:
                _warn_of_release(error)
            else:
                self.stop(error)
        finally:
            with self._changed:
                self._pulls.remove(pull)
            pull.settled.set()

    def _open(self, pull: _Pull) -> None:
        """Waits for results, and offers them to `next`."""
        try:
            found = self._admit(pull, self._poll(pull))
            if len(found) == 1:
                # A result may kill the process, which then cannot set its backoff. It is pulled alone after that.
                only = found[0]
                pull.lease = max(self.backoff(only), _double(self._lease, only) if only.id in pull.expired else self._lease)
                if pull.lease > self._lease:
                    held = self._set_lease(pull, pull.lease, _Deadline(abort=self._stopped))
                    found = [result for result in held if result.id == only.id]
        except _Aborted:
            # The node may have leased results whose response was not read.
            pull.top = 1
            found = self._set_lease(pull, _RELEASE_SECONDS, _Deadline(abort=self._closed)) if pull.key else []
        # For the same reason as above, earlier successes should be acknowledged first.
        end = time.monotonic() + 1
        for earlier in [each for each in list(self._pulls) if each.ended.is_set()]:
            earlier.settled.wait(max(0, end - time.monotonic()))
        with self._changed:
            pull.unfinished = {result.id: result for result in found}
            self._can_nack = pull.can_nack
            self._pulls_overlap = bool(found) and not pull.can_nack
            if not found:
                pull.ended.set()
            elif pull.is_isolated:
                # If it kills the process again, the results that have died with it before must not be leased.
                pull.alone_until = time.monotonic() + self._lease
            self._waiting.extend((pull, result) for result in found)
            self._polling -= 1
            if self._stopped.is_set():
                self.stop()
            # One more handler starts the next pull.
            self._changed.notify(len(found) + 1)

    def _admit(self, pull: _Pull, found: list[Result]) -> list[Result]:
        """Keeps results whose lease has expired apart from the others, since any of them may have killed its consumer.

        One crash can leave thousands, and a pull for each would be slow. So the pulls grow with the number that this process has
        survived. A result that had been delivered before may be in its second crash, so the first of those run entirely alone.
        Hands back the rest of a larger pull.
        """
        def is_suspect(result: Result) -> bool:
            return result.id in pull.expired and (result.deliveries or 1) > 2 and self._isolated < _MAX_ISOLATED

        def limit_for(result: Result) -> float:
            if result.id not in pull.expired:
                return math.inf
            return 1 if is_suspect(result) else 1 + self._expired_taken // _SURVIVALS_PER_RESULT

        limits: list[float] = list(itertools.accumulate(map(limit_for, found), lambda one, other: min(one, other)))
        count = sum(index < limit for index, limit in enumerate(limits))
        with self._changed:
            self._expired_taken += sum(result.id in pull.expired for result in found[:count])
            pull.is_isolated = bool(found) and is_suspect(found[0])
            self._isolated += pull.is_isolated
            self._max_top = min(limits, default=math.inf)
        if count < len(found):
            self._hand_back(pull, [result.id for result in found[count:]], None, _Deadline(abort=self._stopped))
        return found[:count]

    def _poll(self, pull: _Pull) -> list[Result]:
        # The first poll is short, so that an obstacle is reported early.
        check_at, wait = time.monotonic() + 1, 2
        while not self._stopped.is_set():
            with self._changed:
                # About a second of work. A cluster before 0.28 cannot take single results back, so there each has its own pull.
                since = time.monotonic() - 1
                recent = sum(at >= since for at in self._success_times)
                most = min(recent, self._needed - len(self._running), self._max_top)
                pull.top = max(1, int(most)) if self._can_nack else 1
            pull.key = _new_pull_key()
            if found := self._set_lease(pull, self._lease, _Deadline(abort=self._stopped), wait):
                return found
            pull.key = ""
            if self._polling > 1:
                break
            if time.monotonic() > check_at:
                self._warn_if_stalled()
                check_at, wait = time.monotonic() + 10, 20
            self._stopped.wait(0.2)
        return []

    def _keep(self, pull: _Pull) -> None:
        """Settles results once a second and renews every third of the lease, until every result has ended."""
        limit = _Deadline(abort=self._closed)
        renew_at = time.monotonic() + self._lease / 3
        return_at = time.monotonic() + _MAX_WAITING_SECONDS
        while not pull.ended.wait(max(0, min(1, renew_at - time.monotonic()))):
            self._closed.check()
            if time.monotonic() >= return_at:
                self._return_waiting(lambda owner, result: owner is pull)
            is_lease_due = time.monotonic() >= renew_at
            if is_lease_due:
                renew_at = time.monotonic() + self._lease / 3
            try:
                self._update(pull, limit)
                if is_lease_due and not pull.ended.is_set():
                    self._renew(pull, limit)
            except (Refused, *_TRANSPORT_ERRORS) as error:
                if self._outlasts_outages:
                    _warn(f"could not acknowledge results or renew their lease: {error}")
                else:
                    self.stop(error)
        self._update(pull, limit)

    def _update(self, pull: _Pull, limit: _Deadline) -> None:
        """Acknowledges the successes, and hands back the other results that have ended."""
        with self._changed:
            succeeded = list(pull.succeeded)
            returned = {delay: list(ids) for delay, ids in pull.returned.items() if ids}
        if succeeded:
            with pull.sending(limit):
                self._cluster.ack(list(succeeded))
            with self._changed:
                del pull.succeeded[:len(succeeded)]
        for delay, ids in returned.items():
            self._hand_back(pull, ids, delay, limit)
            with self._changed:
                del pull.returned[delay][:len(ids)]

    def _hand_back(self, pull: _Pull, ids: list[str], delay: float | None, limit: _Deadline) -> None:
        if pull.size == 1 and not pull.can_nack:
            self._set_lease(pull, delay or _MIN_LEASE_SECONDS, limit)
            return
        query = {"unstarted": "true"} if delay is None else {"delay": _to_time(delay)}
        try:
            with pull.sending(limit):
                _settle(self._connection, "/nack", query, ids, pull.key)
        except Refused as rejection:
            # A failover has led to an older node.
            if rejection.status != 501 and not _is_unknown_to_node(rejection):
                raise
            _warn(f"results could not be handed back, so they return when their lease ends: {rejection}")

    def _renew(self, pull: _Pull, limit: _Deadline) -> None:
        held = {result.id for result in self._set_lease(pull, pull.lease, limit)}
        # If the lease had already expired, another consumer may hold the results now.
        self._return_waiting(lambda owner, result: owner is pull and result.id not in held)

    def _set_lease(self, pull: _Pull, seconds: float, limit: _Deadline, wait: float = 0) -> list[Result]:
        with pull.sending(limit):
            return self._cluster.pull(pull.top, lease=seconds, wait=wait, key=pull.key, **self._source)

    def _warn_if_stalled(self) -> None:
        # The batch may have no jobs yet.
        with contextlib.suppress(Refused, *_TRANSPORT_ERRORS):
            limit = _Deadline(time.monotonic() + 5, abort=self._stopped)
            warning = self._find_stall(limit)
            if warning and warning != self._warning:
                _warn(warning)
            self._warning = warning
            if not self._has_reported_retries and (retries := self._count_retries(limit)):
                self._has_reported_retries = True
                _warn(f"{_count(retries, 'failed result')} {'awaits' if retries == 1 else 'await'} a retry. The delay doubles "
                      "with each failure, up to an hour by default.")

    def _count_retries(self, limit: _Deadline) -> int:
        name, client = self._source["batch"], self._source.get("client", _UNSET)
        if name:
            return self._cluster._batch(name, _Scope(self._connection, client, True), limit).awaiting_retry
        rows = self._connection.call("GET", "/clients", {}, limit=limit)
        return sum(row.get("awaitingRetry", 0) for row in rows if client is _UNSET or row["name"] == client)

    def _find_stall(self, limit: _Deadline) -> str:
        """Says why results may never come, or returns an empty string."""
        name, client = self._source["batch"], self._source.get("client", _UNSET)
        query = _to_query(client=client)
        get = functools.partial(self._connection.call, "GET", limit=limit, own_jobs=not name)
        if name:
            batches = [self._cluster._batch(name, _Scope(self._connection, client, True), limit)]
            if batches[0].state == "paused":
                return f"batch {name} is paused. Waiting until it is resumed."
            query["batch"] = name
        else:
            batches = self._cluster._list_batches({"unfinished": "true"}, _Scope(self._connection, client, False), limit)
        for batch in batches:
            if batch.state == "incomplete":
                return f"{_describe_incomplete(batch)} Still waiting for results."
        if not get("/jobs", {**query, "state": "pending", "limit": 1})["jobs"]:
            for job in get("/jobs", {**query, "state": "cancelled", "order": "newest", "limit": 1})["jobs"]:
                return f"job {job['name'] or job['id']} was cancelled, and no job is unfinished. Waiting for new jobs."
        return ""


def _run_handlers(
    consumer: _Consumer, handler: Callable[[Result], object], on_failure: Callable[[Result, Exception], object] | None,
) -> None:
    """One of the concurrent loops of `process`. Whatever ends it stops the others too."""
    try:
        while result := consumer.next():
            delay: float | None = consumer.backoff(result)
            try:
                returned = _await_futures(handler(result))
            except KeyboardInterrupt:
                delay = _MIN_LEASE_SECONDS
                raise
            except Exception as error:
                if on_failure:
                    _require_finished(_await_futures(on_failure(result, error)))
                else:
                    _warn(f"{_describe_result(result)} failed in delivery {result.deliveries}: {type(error).__name__}: {error}. "
                          f"It is {_describe_retry(result, consumer.backoff(result))}.")
            else:
                _require_finished(returned)
                delay = None
            finally:
                consumer.finish(result, delay)
    except BaseException as error:
        consumer.stop(error)


_NOT_A_PLAIN_FUNCTION = (
    "process needs plain functions: the body of an async def, a generator or a map would not have run when its result is "
    "acknowledged. For a coroutine, pass lambda result: asyncio.run(handler(result)).")


def _require_plain_function(function: Any) -> None:
    for kind in inspect.iscoroutinefunction, inspect.isasyncgenfunction, inspect.isgeneratorfunction:
        if kind(function) or (callable(function) and kind(type(function).__call__)):
            raise TypeError(_NOT_A_PLAIN_FUNCTION)


def _await_futures(returned: Any, depth: int = 2) -> object:
    """Waits for the work that a handler has passed to an executor or a pool, and raises its error.

    Collections are searched only to a `depth`, since they may be large or cyclic.
    """
    # A program that has a pool has imported this module.
    pools = sys.modules.get("multiprocessing.pool")
    if isinstance(returned, futures.Future):
        return _await_futures(returned.result(), depth)
    if pools and isinstance(returned, pools.AsyncResult):
        return _await_futures(returned.get(), depth)
    if pools and isinstance(returned, pools.IMapIterator):
        returned = list(returned)
    if isinstance(returned, dict):
        returned = [*returned, *returned.values()]
    if isinstance(returned, (list, tuple, set)):
        return [_await_futures(item, depth - 1) for item in list(returned)] if depth else None
    return returned


def _require_finished(returned: object) -> None:
    """A lambda or a decorator hides the kind of its function until it is called."""
    if returned is None:
        return
    if isinstance(returned, list):
        for item in returned:
            _require_finished(item)
    if inspect.iscoroutine(returned):
        returned.close()
    if inspect.isawaitable(returned) or inspect.isasyncgen(returned) or inspect.isgenerator(returned) or type(returned) is map:
        raise TypeError(_NOT_A_PLAIN_FUNCTION)


def _double(first: float, result: Result) -> float:
    """Doubles a time for each earlier delivery of a result, up to an hour."""
    return min(first * (1 << min((result.deliveries or 1) - 1, 64)), max(3600, first))


def _describe_retry(result: Result, delay: float) -> str:
    """Only the first retry goes ahead of the backlog."""
    return f"retried in {delay:g} s" + (", or later if other results are waiting" if (result.deliveries or 1) > 1 else "")


def _describe_result(result: Result) -> str:
    return f"the result of {result.name or 'a job'} ({result.id})"


def _warn_of_release(reason: object) -> None:
    _warn(f"could not acknowledge or release the last results ({reason}). Any that are left return when their lease expires.")


def _pull(connection: _Connection, top: int, source: dict[str, str], lease: float | None, key: str, wait: float) -> list[Result]:
    query: dict[str, Any] = {"top": top, **source, **({} if lease is None else {"lease": _to_time(lease)})}
    pull = _current_pull.get()
    found = connection.call(
        "POST", "/pullCompleted", query, io.BytesIO(), key, wait=wait, limit=pull.limit if pull else _NO_DEADLINE,
        is_upkeep=bool(pull))
    if pull and found and not pull.size:
        pull.size = len(found)
        pull.can_nack = "canNack" in found[0]
        pull.expired = {each["id"] for each in found if "leaseExpired" in each}
    return list(map(_to_result, found))


def _settle(connection: _Connection, path: str, query: dict[str, str], ids: list[str], key: str = "") -> list[str]:
    """Sends an acknowledgement or a nack."""
    body, pull = io.BytesIO(json.dumps(ids).encode()), _current_pull.get()
    try:
        return list(connection.call(
            "POST", path, query, body, key or str(uuid.uuid4()), media_type="application/json",
            limit=pull.limit if pull else _NO_DEADLINE, is_upkeep=True, prefer="first-retry-ahead" if path == "/nack" else ""))
    except Refused as rejection:
        # A proxy may limit the request size.
        if rejection.status != 413 or len(ids) == 1:
            raise
    half = len(ids) // 2
    return _settle(connection, path, query, ids[:half], key) + _settle(connection, path, query, ids[half:], key)


# ---- Fields and messages ----

def _require(name: str, value: object) -> str:
    if value is None or not str(value).strip():
        raise ValueError(f"{name} is empty. An empty value never means all jobs.")
    return str(value)


def _to_query(**filters: object) -> dict[str, str]:
    return {name: _require(name, value) for name, value in filters.items() if value is not _UNSET}


def _to_time(seconds: float) -> str:
    return f"{round(1000 * seconds)}ms"


def _to_settings(iterations: float | str, batch: str | None, priority: int, proof: bool, function: str) -> dict[str, Any]:
    if isinstance(iterations, float) and iterations.is_integer() and iterations > 2**53:
        # Such a float is printed with its last digits rounded, which is another count.
        iterations = int(iterations)
    settings = {"iterations": iterations, "batch": batch or "", "priority": priority, "hash": function}
    if proof:
        settings["proof"] = "true"
    return settings


def _to_result(found: Any) -> Result:
    return Result(*map(found.get, ("id", "result", "iterations", "name", "deliveries", "hash", "batch")))


def _to_job(found: Any) -> Job:
    fields = "id", "state", "progress", "result", "name", "batch", "etaSeconds", "startsInSeconds", "paused", "client", "hash"
    return Job(*[*map(found.get, fields), found.get("superseded", False)])


def _to_batch(found: dict[str, Any]) -> Batch:
    figures = {name: found[name] for name in ("total", "pending", "paused", "completed", "pulled", "cancelled", "expired")}
    return Batch(
        found["name"], found["state"], tuple(found["owners"]), progress=found["progress"], eta_seconds=found["etaSeconds"],
        senders=_to_senders(found), superseded=found.get("superseded", 0), awaiting_retry=found.get("awaitingRetry", 0),
        **figures)


def _to_senders(found: dict[str, Any]) -> tuple[Sender, ...]:
    return tuple(Sender(each["client"], each["source"], each["files"], each["stopped"]) for each in found["senders"])


def _describe_sender(sender: Sender) -> str:
    if not sender.stopped:
        return f"{sender.client} is still sending {sender.source}."
    # The sources of files are paths.
    hint = "" if sender.source.startswith("enqueue") else ", with exclude for files that cannot be read"
    remedy = f"Repeat the same call or command to finish it{hint}, or accept the batch as it is with dismiss_senders."
    if " without a key (" in sender.source:
        remedy = "Repeat the call with the key of its error, or enqueue what is missing and then call dismiss_senders."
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
        own = f"the {report['lastRun']['sent']}" if "lastRun" in report else "those"
        _warn(f"the batch still lists {_count(jobs, 'other job')} besides {own} of this run. "
              "To list only what this call sends, repeat it with replace=True.")


def _warn_of_content(page: dict[str, Any]) -> None:
    """Says what a list has besides its last run, and what it has dropped."""
    remedy = "For a list of one run, call enqueue_files with all its paths and replace=True."
    if run := page.get("lastRun"):
        _warn(f"the list has {_count(run['sent'] + run['others'], 'result')}: {run['sent']} from the last run, "
              f"and {_count(run['others'], 'other')}. {remedy}")
    elif page.get("mixed"):
        _warn(f"the list mixes several runs, so it may have files that have been deleted. {remedy}")
    if results := page.get("collected"):
        _warn(f"the list no longer has {_count(results, 'expired result')} that you pulled with earlier lists.")


def _warn_of_unlisted(answers: list[dict[str, Any]]) -> None:
    """Says which of the accepted jobs their batch does not list."""
    for warning in dict.fromkeys(answer["warning"] for answer in answers if "warning" in answer):
        _warn(f"job {_enumerate([answer['id'] for answer in answers if answer.get('warning') == warning])}: {warning}")


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def _enumerate(names: list[str]) -> str:
    return ", ".join(names[:10]) + (f" and {len(names) - 10} more" if len(names) > 10 else "")


def _printable(text: str) -> str:
    """Keeps a message that quotes names from moving the cursor, or reordering a line of a log."""
    return _UNPRINTABLE.sub("\ufffd", text)


def _warn(message: str) -> None:
    _log.warning("jobnode: %s", _printable(message))


def _rank(error: Exception) -> int:
    """A response tells more than a rejected certificate, and that more than silence."""
    if isinstance(error, Refused):
        return 2
    return 1 if isinstance(getattr(error, "reason", None), (ssl.SSLCertVerificationError, _ComputeOnlyError)) else 0


def _tls_hint(error: object) -> str:
    """Says what to do about a TLS error; empty for any other. The numbers are OpenSSL's X509_V_ERR codes."""
    if isinstance(error, _ComputeOnlyError):
        return " Use the address of a voter."
    if not isinstance(error, ssl.SSLCertVerificationError):
        return " If the node has no --api-cert, use http://." if isinstance(error, ssl.SSLError) else ""
    if error.verify_code in (9, 10):
        return " Check this machine's clock, or replace the node's --api-cert."
    if error.verify_code in (62, 64):
        return " Use a name that is in the node's certificate, or issue one for this name."
    return " If the cluster has a private CA, run 'jobnode login', or pass its ca.pem as ca_file or set JOBNODE_CA."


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


# ---- Addresses and sockets ----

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


def _read_if_present(path: str | os.PathLike[str]) -> str:
    """A file that is missing, or hidden from this user, counts as empty."""
    try:
        return _read_text(path)
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return ""


def _read_ca(path: str | os.PathLike[str]) -> str:
    text = _read_text(path).encode("ascii", "ignore").decode()
    # Given no text, ssl would trust the machine's CAs.
    if not text:
        raise ssl.SSLError(errno.EINVAL, f"{path} is not a certificate in PEM format.")
    return text


def _read_certificates(path: Path) -> list[bytes]:
    return [base64.b64decode(text) for text in re.findall("BEGIN CERTIFICATE-----([^-]+)-", _read_if_present(path))]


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


def _split_addresses(node: str | Iterable[str]) -> list[str]:
    names = [name for name in re.split(r"[\s,\ufeff]+", node if isinstance(node, str) else " ".join(node)) if name]
    # Before any other check, whose error would quote a part of the password.
    if any(_CREDENTIALS.match(re.sub(r"^\w+://", "", name)) for name in names):
        raise ValueError("A node's address cannot have a user or password: remove them, and pass a token.")
    if not names:
        raise ValueError("The node address is empty: specify one, such as 127.0.0.1:5000.")
    return names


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


def _are_https(names: list[str]) -> bool:
    return all(_origin_of(_url(name, "https"))[0] == "https" for name in names)


def _port_of(name: str) -> int:
    return _origin_of(_url(name, "https"))[2]


def _origin_of(url: str) -> tuple[str, str | None, int]:
    parts = urllib.parse.urlsplit(url)
    return parts.scheme, parts.hostname, parts.port or (443 if parts.scheme == "https" else 80)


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


@contextlib.contextmanager
def _hold(slots: threading.Semaphore, limit: _Deadline) -> Iterator[None]:
    if not limit.wait(lambda seconds: slots.acquire(timeout=seconds)):
        raise TimeoutError("this program's other requests used all connections")
    try:
        yield
    finally:
        slots.release()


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


def _start_probe(probe: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=probe, name="jobnode probe", daemon=True)
    thread.start()
    return thread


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


def _is_transient(status: int) -> bool:
    """501 means that the cluster has an older voter, so retrying does not help."""
    return status in (408, 429) or (status >= 500 and status != 501)


def _is_final(error: BaseException) -> bool:
    """Whether the cluster has rejected a request, as opposed to leaving its outcome open."""
    return isinstance(error, Refused) and not _is_transient(error.status)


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


# ---- Names and streams ----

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


@dataclass
class _Read:
    """The library's last read of a stream or an iterator. The positions are None if it has none."""

    start: int | None
    end: int | None = None
    is_whole: bool = False
    has_failed: bool = False


class _Reads:
    """Remembers what the library has read, so that a repeated call does not take the rest of an input for all of it."""

    def __init__(self) -> None:
        self._by_id: dict[int, tuple[object, _Read]] = {}
        # The latest inputs that allow no weak reference, such as a list's iterator. Keeping them keeps their IDs unique.
        self._kept: collections.deque[object] = collections.deque()
        # The device and inode of each pipe that was opened by its path, and had data.
        self.pipes: set[tuple[int, int]] = set()

    def find(self, source: object) -> _Read | None:
        """Returns the last read, unless the source has been moved since."""
        _, read = self._by_id.get(id(source), (None, None))
        return read if read and read.end == _position_of(source) else None

    def begin(self, source: object, start: int | None, reads: contextlib.ExitStack) -> _Read:
        """Records a read that ends when `reads` is closed."""
        read, identity, forget = _Read(start), id(source), self._by_id.pop
        try:
            self._by_id[identity] = weakref.ref(source, lambda _: forget(identity, None)), read
        except TypeError:
            self._by_id[identity] = source, read
            self._kept.append(source)
            if len(self._kept) > 1000:
                forget(id(self._kept.popleft()), None)

        def end(error_type: object, *_: object) -> None:
            read.end, read.has_failed = _position_of(source), error_type is not None

        reads.push(end)
        return read

    def forget(self, source: object) -> None:
        self._by_id.pop(id(source), None)


_reads = _Reads()

_ALREADY_READ = "This stream or iterator was read by an earlier call, and cannot be rewound: open or create it again."


def _position_of(source: Any) -> int | None:
    try:
        return int(getattr(source, "buffer", source).tell())
    except (AttributeError, OSError, ValueError):
        return None


def _read_once(source: object, items: Iterator[Any], reads: contextlib.ExitStack) -> Iterator[Any]:
    """Returns the `items` of a source that cannot be rewound. Refuses one that an earlier call has begun or exhausted."""
    first: list[Any] = []
    if earlier := _reads.find(source):
        # An object may start over by itself.
        first = list(itertools.islice(items, 1)) if earlier.is_whole else []
        if not first:
            raise ValueError(_ALREADY_READ)

    def track() -> Iterator[Any]:
        read, is_empty = _reads.begin(source, None, reads), True
        for item in itertools.chain(first, items):
            is_empty = False
            yield item
        read.is_whole = True
        if is_empty:
            _reads.forget(source)

    return track()


def _claim(data: Any, reads: contextlib.ExitStack) -> Any:
    """Returns a job's data for `_stream`. A stream that stands where an earlier call has left it is rewound or refused."""
    # For a text-mode file, use the underlying binary stream.
    stream = getattr(data, "buffer", data)
    if not hasattr(stream, "read"):
        return _read_once(data, data, reads) if isinstance(data, Iterator) else data
    if not _is_seekable(stream):
        return _read_once(stream, iter(lambda: stream.read(1 << 16), b""), reads)
    if stream is not data:
        # Writes what the text layer has buffered, and gives back what it has read ahead.
        with contextlib.suppress(AttributeError, OSError):
            data.seek(data.tell())
    earlier, start = _reads.find(stream), stream.tell()
    is_at_end = start > 0 and not stream.read(1)
    # What was appended after a call that has succeeded is new data.
    if earlier and earlier.start is not None and (is_at_end or earlier.has_failed):
        start = earlier.start
    elif is_at_end:
        raise ValueError("This stream stands at its end, so the job would have no data: rewind it with seek(0).")
    stream.seek(start)
    _reads.begin(stream, start, reads)
    return data


def _is_seekable(stream: Any) -> bool:
    try:
        stream.seek(stream.tell())
    except (AttributeError, OSError):
        return False
    return True


def _stream(data: Any, files: contextlib.ExitStack) -> IO[bytes]:
    """Returns a seekable stream, so that retries can resend it. Pipes and generators are first spooled to a temporary file."""
    is_path = isinstance(data, os.PathLike)
    if is_path:
        data = files.enter_context(open(data, "rb"))
    if isinstance(data, io.StringIO):
        data = data.read()
    if isinstance(data, str):
        data = data.encode()
    stream: IO[bytes] = getattr(data, "buffer", data)
    if not hasattr(stream, "read") and not isinstance(stream, Iterator):
        return io.BytesIO(data if isinstance(data, bytes) else memoryview(data))
    if _is_seekable(stream):
        return stream
    spool = files.enter_context(tempfile.TemporaryFile())
    spool.writelines(iter(lambda: stream.read(1 << 16), b"") if hasattr(stream, "read") else stream)
    if is_path:
        status = os.fstat(stream.fileno())
        if spool.tell() > 0:
            _reads.pipes.add((status.st_dev, status.st_ino))
        elif (status.st_dev, status.st_ino) in _reads.pipes:
            raise ValueError(_ALREADY_READ)
    spool.seek(0)
    return spool
