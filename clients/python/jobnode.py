"""Iterated SHA-512 on a jobnode cluster. One file, standard library only, Python 3.9 and later.

    import jobnode

    cluster = jobnode.Cluster("10.0.0.1:5000")
    job = cluster.enqueue(b"some bytes", iterations="5M", name="first")
    print(cluster.wait(job).result)

If a node fails, the client repeats the call on another one, with the same idempotency key. So every job is
enqueued only once, and no result is lost. What a program has not finished when it dies comes back (`results`).
"""

from __future__ import annotations

import contextlib
import email.utils
import functools
import http.client
import io
import ipaddress
import json
import logging
import math
import os
import random
import re
import socket
import ssl
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Union

__all__ = ["Cluster", "Data", "EnqueueError", "Job", "Refused", "Result"]

Data = Union[bytes, bytearray, memoryview, str, os.PathLike[str], IO[Any], Iterator[bytes]]

# `enqueue_many` puts jobs up to the first size into a form, and sends the form once it reaches either of the other limits.
# The idempotency keys of the jobs depend on these: after a change, a repeated call would create jobs again.
_SMALL_BYTES = 1 << 20
_FORM_BYTES = 8 << 20
_FORM_JOBS = 500

_log = logging.getLogger("jobnode")

# The node is down, or the connection broke.
_NO_ANSWER = (OSError, http.client.HTTPException, json.JSONDecodeError, UnicodeDecodeError)

# A host, perhaps a port, and perhaps a path.
_ADDRESS = re.compile(
    r"(\[.+]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(/.*)?", re.IGNORECASE)


class Refused(Exception):
    """The cluster refused a call. `kind` is a stable name ("iterations-invalid"); the text says what to do."""

    def __init__(self, status: int, kind: str, detail: str) -> None:
        super().__init__(detail)
        self.status = status
        self.kind = kind

    def __reduce__(self) -> tuple[Any, ...]:
        """Otherwise, a pool of processes would break when one of them is refused a call."""
        return type(self), (self.status, self.kind, str(self))


class EnqueueError(Exception):
    """`enqueue_many` stopped before its end, because of `__cause__`.

    `ids` has an entry for each job up to there: its id, or None if the cluster has not acknowledged it.
    """

    def __init__(self, message: str, ids: list[str | None]) -> None:
        super().__init__(message)
        self.ids = ids

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.ids)


@dataclass(frozen=True)
class Result:
    """A pulled result. `result` has 128 hexadecimal digits.

    `deliveries` counts how often it was pulled with a lease, this time included. It is None if this pull had none.
    """

    id: str
    result: str
    iterations: int
    name: str | None
    deliveries: int | None = None


@dataclass(frozen=True)
class Job:
    """The current state of a job: pending, running, completed, pulled or cancelled. `progress` goes from 0 to 1.

    `eta_seconds` is an estimate of when it is done, and `starts_in_seconds` of when a node computes it, if it waits."""

    id: str
    state: str
    progress: float
    result: str | None
    name: str | None
    batch: str | None
    eta_seconds: float | None = None
    starts_in_seconds: float | None = None


class Cluster:
    """A client for one cluster.

    `node` is one or more nodes, as "host:port" or URL; the client finds the others. Or it is the address of a balancer.
    `patience` is how many seconds to keep retrying a call before raising an error.
    Threads can share a client, and other processes can get a copy.
    """

    def __init__(
        self, node: str | Iterable[str] = "127.0.0.1:5000", *, token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None, patience: float = 60,
    ) -> None:
        scheme = "https" if ca_file else "http"
        names = re.split(r"[\s,\ufeff]+", node if isinstance(node, str) else " ".join(node))
        # The addresses that the program named, those that the nodes have themselves, and all. The first gets the next call.
        self._named = [_url(name, scheme) for name in names if name]
        if not self._named:
            raise ValueError("The address of the node is empty: name one, such as 127.0.0.1:5000.")
        self._own: list[str] = []
        self._nodes = self._named
        self._token = token and token.strip("\ufeff \t\r\n")
        # The text, because a copy of this client may be on another machine.
        self._ca = Path(ca_file).read_text("ascii", "ignore") if ca_file else None
        _opener(self._ca, True)
        self._patience = patience
        self._ask_for_others_at = 0.0
        self._has_warned = False
        # The keys of pulls that failed, and may have taken results, by process and batch.
        self._unanswered: dict[tuple[int, str], list[str]] = {}

    def __getstate__(self) -> dict[str, Any]:
        """For copies. Each machine has a monotonic clock of its own."""
        return {**vars(self), "_ask_for_others_at": 0.0, "_unanswered": {}}

    def enqueue(
        self, data: Data, iterations: int | str, *, name: str | None = "", batch: str | None = "", priority: int = 0,
        key: str | None = None,
    ) -> str:
        """Sends a job and returns its id. Sending it again with the same `key`, even after a restart, creates no second job.

        `data` is text or bytes, or for data of any size, a `pathlib.Path`, an open file or a generator of bytes.
        """
        query = {"iterations": iterations, "name": name or "", "batch": batch or "", "priority": priority}
        with contextlib.ExitStack() as files:
            answer = self._call("PUT", "/enqueue", query, _stream(data, files), key or str(uuid.uuid4()))
        return str(answer["id"])

    def enqueue_many(
        self, jobs: Iterable[Data | tuple[str, Data]] | Mapping[str, Data], iterations: int | str, *,
        batch: str | None = "", priority: int = 0, key: str | None = None,
    ) -> list[str]:
        """Sends many jobs, and returns their ids in the same order. Much faster than `enqueue` in a loop.

        Each job is data as for `enqueue`, or a pair of a name and data. A path without a name gets that of its file.
        The first failure raises EnqueueError. Sending the same jobs again with the same `key` creates only the missing ones.
        """
        if isinstance(jobs, (str, bytes, bytearray, memoryview, os.PathLike)):
            raise TypeError("enqueue_many takes a collection of jobs, such as a list or Path.iterdir(). For one, use enqueue.")
        upload = _BulkUpload(self, {"iterations": iterations, "batch": batch or "", "priority": priority}, key)
        try:
            for job in jobs.items() if isinstance(jobs, Mapping) else jobs:
                upload.add(*(job if isinstance(job, tuple) else (_name_of(job), job)))
            upload.flush()
        except Exception as error:
            raise EnqueueError(f"Stopped after {sum(map(bool, upload.ids))} jobs: {error}", upload.ids) from error
        return [job for job in upload.ids if job]

    def pull(
        self, top: int = 100, *, batch: str = "", lease: float | None = None, wait: float = 0, key: str | None = None
    ) -> list[Result]:
        """Takes the results that are ready, the oldest first. If there are none, waits up to `wait` seconds for one.

        With a `lease`, results that are not acknowledged within so many seconds come back to the queue. To renew it, pull
        again with the same `key`: that returns what this pull still holds.

        A pull without a lease that fails may have taken results. The next pull of the same batch returns them. So does a pull
        with the `key` that the error has as an attribute, in any program.
        """
        if key or lease is not None:
            return self._pull(top, batch, lease, wait, key or _new_pull_key())
        owner = os.getpid(), batch
        while True:
            try:
                key, is_retry = self._unanswered[owner].pop(), True
            except LookupError:
                key, is_retry = _new_pull_key(), False
            try:
                found = self._pull(top, batch, None, 0 if is_retry else wait, key)
            except BaseException as error:
                self._unanswered.setdefault(owner, []).append(key)
                vars(error)["key"] = key
                raise
            if found or not is_retry:
                return found

    def ack(self, ids: str | Iterable[str]) -> list[str]:
        """Acknowledges results that were pulled with a lease, so that they do not come back.

        Returns the ids without those that were acknowledged before, or are unknown.
        """
        ids = [ids] if isinstance(ids, str) else list(ids)
        done: list[str] = []
        for begin in range(0, len(ids), 4096):
            body = io.BytesIO(json.dumps(ids[begin:begin + 4096]).encode())
            done += self._call("POST", "/ack", {}, body, str(uuid.uuid4()), media_type="application/json")
        return done

    def results(self, count: int, *, batch: str = "", lease: float = 60) -> Iterator[Result]:
        """Waits for `count` results, and yields them as they come.

        A result is acknowledged once the loop asks for the next one, and the last one when the loop ends. If the program dies
        before that, the result comes back to the queue after `lease` seconds; if the loop ends early, after one. So before
        a `break`, `ack` the result.
        """
        process, held = os.getpid(), _Held(self, batch, lease)
        try:
            while count > 0:
                if os.getpid() != process:
                    # What was pulled before a fork belongs to the parent.
                    process, held = os.getpid(), _Held(self, batch, lease)
                result = held.next(count)
                # For example after next(cluster.results(1)).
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
        """Reads the state of a job, without taking its result."""
        return self._job(job, 0)

    def wait(self, job: str, timeout: float | None = None) -> Job:
        """Waits until the job is finished. If that takes longer than `timeout` seconds, raises TimeoutError."""
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        while True:
            left = max(0, end - time.monotonic())
            found = self._job(job, min(20, left), end + 1)
            if found.state not in ("pending", "running"):
                return found
            if left == 0:
                raise TimeoutError(f"The job is still {found.state} after {timeout} s. Wait for it again, or cancel it.")

    def cancel(self, job: str) -> None:
        """Cancels an unfinished job."""
        self._call("DELETE", f"/jobs/{urllib.parse.quote(job)}", {})

    def status(self) -> dict[str, Any]:
        """Returns the answer of GET /status. Its `verdict` describes the health of the cluster in words."""
        return self._status(math.inf)

    def _pull(self, top: int, batch: str, lease: float | None, wait: float, key: str) -> list[Result]:
        query: dict[str, Any] = {"top": top, "batch": batch}
        if lease is not None:
            query["lease"] = f"{round(1000 * lease)}ms"
        if wait > 0:
            query["wait"] = f"{round(1000 * wait)}ms"
        found = self._call("POST", "/pullCompleted", query, io.BytesIO(), key, wait=wait)
        return [Result(job["id"], job["result"], job["iterations"], job["name"], job.get("deliveries")) for job in found]

    def _status(self, limit: float) -> dict[str, Any]:
        found: dict[str, Any] = self._call("GET", "/status", {}, limit=limit)
        scheme = self._nodes[0].split("://")[0]
        self._own = [_url(node["apiAddress"], scheme) for node in found["nodes"] if node["apiAddress"]]
        self._nodes = list(dict.fromkeys([*self._nodes, *self._own]))
        return found

    def _job(self, job: str, wait: float, limit: float = math.inf) -> Job:
        query = {"wait": f"{round(1000 * wait)}ms"}
        found = self._call("GET", f"/jobs/{urllib.parse.quote(job)}", query, limit=limit)
        fields = ("id", "state", "progress", "result", "name", "batch", "etaSeconds", "startsInSeconds")
        return Job(*(found.get(field) for field in fields))

    def _call(
        self, method: str, path: str, query: dict[str, Any], body: IO[bytes] | None = None, key: str | None = None, *,
        media_type: str = "application/octet-stream", wait: float = 0, limit: float = math.inf,
        read: Callable[[Any], Any] = lambda answer: answer,
    ) -> Any:
        """Repeats the call until the patience ends, or at `limit` (of the monotonic clock).

        `read` gets the JSON of a successful answer. If it raises Refused, that counts as the answer.
        """
        now = time.monotonic()
        if now >= self._ask_for_others_at:
            # Ask again regularly: nodes come and go, and a cluster that has just started may not know all of its nodes yet.
            self._ask_for_others_at = now + (60 if len(self._nodes) > 1 else 1)
            self._status(limit)
        end = min(limit, now + wait + self._patience)
        headers = {"Accept": "application/json"}
        if body:
            headers["Content-Type"] = media_type
        start = body.tell() if body else 0
        if isinstance(body, io.BytesIO):
            # Files are sent without, because they may grow.
            headers["Content-Length"] = str(len(body.getbuffer()) - start)
        if key:
            # Python writes headers as Latin-1, but nodes read UTF-8.
            headers["Idempotency-Key"] = key.encode().decode("latin-1")
        if self._token:
            headers["Authorization"] = f"Bearer {self._token}"
        while True:
            node = self._nodes[0]
            blocks = None
            if body:
                body.seek(start)
                blocks = iter(functools.partial(body.read, 1 << 16), b"")
            request = urllib.request.Request(f"{node}{path}?{urllib.parse.urlencode(query)}", blocks, headers, method=method)
            pause = 0.2
            answered = False
            error: Exception
            try:
                # Of a stream, each block has a time-out of its own, so that a slow upload does not fail.
                timeout = min(30 + wait, max(0.1, limit - time.monotonic()))
                with _opener(self._ca, _is_near(node)).open(request, timeout=timeout) as answer:
                    return read(json.load(answer))
            except (urllib.error.HTTPError, Refused) as refusal:
                error = refusal if isinstance(refusal, Refused) else _explain(refusal)
                # 501: the cluster has a node of an earlier version.
                if (error.status != 429 and error.status < 500) or error.status == 501:
                    raise error from None
                pause = _seconds(None if isinstance(refusal, Refused) else refusal.headers.get("Retry-After"))
                answered = True
            except _NO_ANSWER as problem:
                error = problem
                if not self._own and not self._has_warned:
                    self._has_warned = True
                    _log.warning("jobnode: no answer from %s (%s). Still trying.", node, getattr(error, "reason", error))
            if time.monotonic() > end:
                raise TimeoutError(f"The cluster did not answer in time: {error}") if end == limit else error
            self._turn(node, answered)
            time.sleep(max(0, min(pause * random.uniform(0.5, 1), limit - time.monotonic())))

    def _turn(self, failed: str, answered: bool) -> None:
        """Chooses another node after a failed call, unless another thread has done so.

        A named address that no node has may be a balancer's. Then the nodes' own addresses may lead nowhere, so they get
        a call only after one that the balancer did not answer.
        """
        first, *others = self._nodes
        if first != failed:
            return
        nodes = [*others, failed]
        balancers = [node for node in nodes if node in self._named and node not in self._own]
        self._nodes = list(dict.fromkeys([*balancers, *nodes])) if answered or failed not in balancers else nodes


class _BulkUpload:
    """Sends small jobs together in multipart forms, whose files a node hashes in SIMD lanes, and large ones singly.

    What a request contains, and its idempotency key, depend only on the jobs up to its last one. So a second run that gets
    further first repeats the same requests.
    """

    def __init__(self, cluster: Cluster, settings: dict[str, Any], key: str | None) -> None:
        self.ids: list[str | None] = []
        self._cluster = cluster
        self._settings = settings
        self._key = key or str(uuid.uuid4())
        # The index, name and data of each job in the next form.
        self._form: list[tuple[int, str, bytes]] = []
        self._form_bytes = 0

    def add(self, name: str, data: Data) -> None:
        index = len(self.ids)
        self.ids.append(None)
        with contextlib.ExitStack() as files:
            stream = _stream(data, files)
            start = stream.tell()
            content = stream.read(_SMALL_BYTES + 1)
            if len(content) > _SMALL_BYTES:
                stream.seek(start)
                self._send_one(index, name, stream)
                return
        self._form.append((index, name, content))
        self._form_bytes += len(content)
        if self._form_bytes >= _FORM_BYTES or len(self._form) == _FORM_JOBS:
            self.flush()

    def flush(self) -> None:
        if not self._form:
            return
        boundary = uuid.uuid4().hex
        parts: list[bytes] = []
        for _, name, content in self._form:
            # RFC 8187. An empty file name would mean that no file was chosen.
            file = f"; filename*=UTF-8''{urllib.parse.quote(name, safe='')}" if name else ""
            parts += f'--{boundary}\r\nContent-Disposition: form-data; name="data"{file}\r\n\r\n'.encode(), content, b"\r\n"
        body = io.BytesIO(b"".join([*parts, f"--{boundary}--\r\n".encode()]))
        try:
            self._cluster._call(
                "POST", "/jobs", self._settings, body, f"{self._key}-form-{self._form[0][0]}",
                media_type=f"multipart/form-data; boundary={boundary}", read=self._read_ids)
        except Refused as refusal:
            if refusal.status != 413:
                raise
            # A proxy may limit the size of a request.
            for job in self._form:
                self._send_one(*job)
        self._form, self._form_bytes = [], 0

    def _send_one(self, index: int, name: str, data: Data) -> None:
        self.ids[index] = self._cluster.enqueue(data, name=name, key=f"{self._key}-{index}", **self._settings)

    def _read_ids(self, answers: list[dict[str, Any]]) -> None:
        """Each job is answered by its id or a problem. A last problem may stand for all remaining jobs."""
        for (index, _, _), answer in zip(self._form, answers):
            self.ids[index] = answer.get("id", self.ids[index])
        for answer in answers:
            if "id" not in answer:
                raise _refusal(answer["status"], answer)


class _Held:
    """The results that a loop has pulled. While it works on one, a thread renews the lease of all that are left.

    Clusters with nodes of earlier versions have no leases. There, a pull takes results for good.
    """

    def __init__(self, cluster: Cluster, batch: str, lease: float) -> None:
        self._cluster = cluster
        self._batch = batch
        self._lease = lease
        self._no_leases_until = 0.0
        self._finished: list[str] = []
        self._acknowledged_at = self._pulled_at = time.monotonic()
        self._is_over = threading.Event()
        # Guards what follows. The key is that of the last pull, while it holds any results.
        self._lock = threading.Lock()
        self._key: str | None = None
        self._top = 1
        self._ready: list[Result] = []
        self._begun: set[str] = set()
        threading.Thread(target=self._renew, name="jobnode leases", daemon=True).start()

    def next(self, count: int) -> Result:
        """Returns the next of `count` results that the loop still wants."""
        while True:
            with self._lock:
                if self._ready:
                    self._begun.add(self._ready[0].id)
                    return self._ready.pop(0)
            self._acknowledge()
            self._pull(count)

    def finish(self, result: Result) -> None:
        with self._lock:
            if not self._ready:
                self._key = None
        if result.deliveries:
            self._finished.append(result.id)
            if time.monotonic() > self._acknowledged_at + 1:
                self._acknowledge()

    def close(self) -> None:
        """Acknowledges what is finished, and gives back the rest."""
        self._is_over.set()
        self._acknowledge()
        if self._key:
            self._cluster.pull(self._top, batch=self._batch, lease=1, key=self._key)

    def _acknowledge(self) -> None:
        ids, self._finished = self._finished, []
        try:
            if ids:
                self._cluster.ack(ids)
        except Refused as refusal:
            self._do_without_leases(refusal)
            _log.warning("jobnode: %d finished results may be delivered again. %s", len(ids), refusal)
        self._acknowledged_at = time.monotonic()

    def _pull(self, count: int) -> None:
        key = _new_pull_key()
        found: list[Result] = []
        if time.monotonic() < self._no_leases_until:
            found = self._cluster.pull(min(count, 1000), batch=self._batch)
        else:
            # As many as the loop finishes in a second, so that several programs share slow work.
            speed = len(self._begun) / max(0.001, time.monotonic() - self._pulled_at)
            self._top = min(count, 1000, max(1, int(speed)))
            try:
                found = self._cluster.pull(self._top, batch=self._batch, lease=self._lease, wait=20, key=key)
            except Refused as refusal:
                self._do_without_leases(refusal)
        with self._lock:
            self._begun = set()
            self._ready = found
            self._key = key if found and found[0].deliveries else None
        self._pulled_at = time.monotonic()
        if not found:
            time.sleep(0.2)

    def _do_without_leases(self, refusal: Refused) -> None:
        """For a minute, if a node has an earlier version. It may be updated soon."""
        if refusal.kind not in ("node-outdated", "parameter-invalid", "path-unknown"):
            raise refusal
        self._no_leases_until = time.monotonic() + 60

    def _renew(self) -> None:
        while not self._is_over.wait(self._lease / 3):
            key = self._key
            if key:
                try:
                    held = self._cluster.pull(self._top, batch=self._batch, lease=self._lease, key=key)
                except (Refused, *_NO_ANSWER) as error:
                    _log.warning("jobnode: the lease of the results could not be renewed: %s", error)
                    continue
                with self._lock:
                    # If the lease had ended, others may have them now.
                    if key == self._key:
                        self._ready = [result for result in held if result.id not in self._begun]


def _new_pull_key() -> str:
    """With this prefix, the first answer is final, so a late copy of the call takes nothing."""
    return f"once:{uuid.uuid4()}"


def _url(node: str, scheme: str) -> str:
    """Reads a URL, or a host with or without a port. IPv6 addresses need no brackets."""
    if "://" not in node:
        parts = _ADDRESS.fullmatch(node)
        if not parts:
            raise ValueError(f"{node!r} is not an address: write HOST:PORT or a URL.")
        host, port, path = parts.groups("")
        node = f"{scheme}://{f'[{host}]' if ':' in host and '[' not in host else host}:{port or 5000}{path}"
    if urllib.parse.urlsplit(node).port == 0:
        raise ValueError(f"{node} has no valid port.")
    return node.rstrip("/")


class _Connections(urllib.request.HTTPSHandler, urllib.request.HTTPHandler):
    """A node may refuse an upload before its end, and close the connection. Then its answer is still there."""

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
def _opener(ca: str | None, is_near: bool) -> urllib.request.OpenerDirector:
    """Not a part of the client, because it cannot be copied."""
    connections = _Connections(context=ssl.create_default_context(cadata=ca))
    return urllib.request.build_opener(connections, urllib.request.ProxyHandler({} if is_near else None))


def _is_near(node: str) -> bool:
    """True for a private address, which the proxy of a company cannot reach, and if there is no proxy."""
    try:
        return not urllib.request.getproxies() or not ipaddress.ip_address(
            socket.getaddrinfo(urllib.parse.urlsplit(node).hostname, None)[0][4][0]).is_global
    except OSError:
        return False


def _seconds(retry_after: str | None) -> float:
    """Proxies may write a date instead of a number. At most a minute, because clocks differ."""
    try:
        return min(60, float(retry_after or 1))
    except ValueError:
        date = email.utils.parsedate_tz(retry_after)
        return min(60, max(0, email.utils.mktime_tz(date) - time.time())) if date else 1


def _explain(refusal: urllib.error.HTTPError) -> Refused:
    try:
        return _refusal(refusal.code, json.load(refusal))
    except (*_NO_ANSWER, LookupError, TypeError):
        return Refused(refusal.code, "unknown", f"The node answered {refusal.code}.")


def _refusal(status: int, problem: dict[str, Any]) -> Refused:
    return Refused(status, problem["type"].rsplit("/", 1)[-1], problem["detail"])


def _name_of(data: Data) -> str:
    """The file name of a path, which need not be valid UTF-8."""
    return os.fsencode(Path(data).name).decode(errors="replace") if isinstance(data, os.PathLike) else ""


def _stream(data: Any, files: contextlib.ExitStack) -> IO[bytes]:
    """Returns what can be sent again. So what can be read only once, such as a pipe, is first copied to the disk."""
    if isinstance(data, os.PathLike):
        data = files.enter_context(open(data, "rb"))
    if isinstance(data, io.StringIO):
        data = data.read()
    if isinstance(data, str):
        data = data.encode()
    # Of a text file, the bytes.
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
