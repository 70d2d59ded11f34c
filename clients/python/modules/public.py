"""The public types: errors, Result, Job, Sender, Batch and Change."""

from __future__ import annotations

import os
import re
import urllib.error
import uuid
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import IO, Any, Union

from .messages import _printable

Data = Union[bytes, bytearray, memoryview, str, os.PathLike[str], IO[Any], Iterator[bytes]]

# A job's ID, or an idempotency key.
_Id = Union[str, uuid.UUID]

_DEFAULT_HASH = "sha512"


class JobNodeError(Exception):
    """The base class of this library's errors."""


class Unreachable(JobNodeError, urllib.error.URLError):
    """No node answered within the retry timeout. This is an OSError, and its `reason` is the network's error."""

    def __init__(self, message: str, reason: BaseException | str = "") -> None:
        super().__init__(reason)
        self.args = (_printable(message),)
        if isinstance(reason, OSError):
            self.errno = reason.errno

    def __str__(self) -> str:
        return str(self.args[0])

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.reason), vars(self)


class Refused(JobNodeError):
    """The cluster rejected a request. `kind` is the stable problem type ("iterations-invalid"); the message says what to do."""

    def __init__(self, status: int, kind: str, detail: str) -> None:
        super().__init__(_printable(detail))
        self.status = status
        self.kind = kind

    def __reduce__(self) -> tuple[Any, ...]:
        """Makes the exception picklable. Otherwise, raising it in a worker would break a multiprocessing pool."""
        return type(self), (self.status, self.kind, str(self))


class EnqueueError(JobNodeError):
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


class IncompleteBatch(JobNodeError):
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
    `lease_expired` says that the consumer of the previous delivery may have died, and `proof` that the job has a proof.
    `completed_at` is in ISO 8601. `batch_results` does not list it.
    """

    id: str
    result: str
    iterations: int
    name: str | None
    deliveries: int | None = None
    hash: str = _DEFAULT_HASH
    batch: str | None = None
    # A pulled result equals its entry in `batch_results`.
    completed_at: str | None = field(default=None, compare=False)
    proof: bool = field(default=False, compare=False)
    lease_expired: bool = field(default=False, compare=False)

    def sum_line(self) -> bytes:
        """Returns the line that sha512sum or sha256sum would print, with its newline. Bytes, as file names need not be text."""
        name = re.sub("␛([0-9A-F]{2})".encode(), lambda escape: bytes([int(escape[1], 16)]), (self.name or self.id).encode())
        quoted = name.replace(b"\\", b"\\\\").replace(b"\n", b"\\n").replace(b"\r", b"\\r")
        return b"%s%s  %s\n" % (b"" if quoted == name else b"\\", self.result.encode(), b"./-" if name == b"-" else quoted)


@dataclass(frozen=True)
class Job:
    """The current state of a job: pending, running, completed, pulled or cancelled. `progress` goes from 0 to 1.

    `eta_seconds` estimates the time to completion, and `starts_in_seconds` the time until a pending job starts. A job is
    `superseded` if a later run has taken it off its batch's list. `proof` says that it keeps a proof, and `secret`
    that it is part of a time lock. `node` is the API address of the node that computes it; if that is on loopback, `node_name` is
    its cluster address. Times are in ISO 8601. Only `read` and `wait` return `expires_at`, when the cluster forgets the job.

    `rechecked` says that every iteration of an unfinished job is computed twice. With a proof, `proven_seconds` is how long the
    chain so far takes on a fast core, including the `earlier_iterations` of a saved proof that the job continues.
    """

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
    iterations: int = 0
    iterations_done: int = 0
    priority: int = 0
    enqueued_at: str | None = None
    completed_at: str | None = None
    expires_at: str | None = None
    proof: bool = False
    secret: bool = False
    node: str | None = None
    node_name: str | None = None
    rechecked: bool = False
    earlier_iterations: int = 0
    proven_seconds: float | None = None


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
