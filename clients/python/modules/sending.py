"""Hashing and submitting jobs."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import io
import itertools
import json
import os
import re
import time
import uuid
from collections.abc import Callable
from concurrent import futures
from dataclasses import dataclass
from typing import Any

from .connection import _Connection
from .failures import _to_refused
from .messages import _count
from .public import _DEFAULT_HASH, Data, EnqueueError, Refused
from .reports import _warn_of_unlisted
from .streams import _SMALL_BYTES, _claim, _is_rereadable, _read_small, _stream

# Up to this size, handing data to a thread costs more than hashing it, and `enqueue` sends text and bytes as they are.
_TINY_BYTES = 16 << 10

# A request is sent on reaching either limit. The second one bounds the content that is kept because it must be uploaded.
_CHUNK_JOBS = 1000
_CHUNK_BYTES = 16 << 20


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
    """The idempotency keys of an `enqueue_many` call. They must never change, or a resumed call would duplicate its jobs.

    Small jobs are numbered within groups of 500 jobs or 8 MiB, as a node numbers the jobs of a form: after a key and a NUL.
    """

    def __init__(self, key: str) -> None:
        self._key = key.lstrip(" \t")
        self._first = self._jobs = self._bytes = 0

    def next(self, index: int, size: int | None) -> str:
        if size is None:
            return f"{self._key}-{index}"
        if self._jobs in (0, 500) or self._bytes >= 8 << 20:
            self._first, self._jobs, self._bytes = index, 0, 0
        self._jobs += 1
        self._bytes += size
        return f"{self._key}-form-{self._first}\0{self._jobs}"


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
            part = f'--{boundary}\r\nContent-Disposition: form-data; %s\r\n\r\n%s\r\n'.encode()
            # Only a part with a filename may hold any bytes. The query names the job.
            form = part % (b'name="idempotencyKey"', key.encode()) + part % (b'name="data"; filename="data"', body.read())
            form += f"--{boundary}--\r\n".encode()
            body, media_type, key = io.BytesIO(form), f"multipart/form-data; boundary={boundary}", ""
        response = connection.call("PUT", "/enqueue", query, body, key, media_type=media_type)
    _warn_of_unlisted([response])
    return str(response["id"])
