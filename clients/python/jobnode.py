"""Iterated SHA-512 and SHA-256 on a jobnode cluster. One file, standard library only, Python 3.9 and later.

    import jobnode

    cluster = jobnode.Cluster("10.0.0.1:5000")
    job = cluster.enqueue(b"some bytes", iterations="5M", name="first")
    print(cluster.wait(job).result)

If a node fails, the client retries on another one with the same idempotency key, so every job is enqueued exactly once
and no result is lost. `results` uses leases: whatever a crashed consumer left unacknowledged is redelivered.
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
import unicodedata
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Union

__all__ = ["Batch", "Change", "Cluster", "Data", "EnqueueError", "Job", "Refused", "Result"]

Data = Union[bytes, bytearray, memoryview, str, os.PathLike[str], IO[Any], Iterator[bytes]]

# `enqueue_many` packs jobs of up to _SMALL_BYTES into a multipart form, and sends it on reaching _FORM_BYTES or _FORM_JOBS.
# The jobs' idempotency keys depend on these limits: changing them makes a repeated call create duplicates.
_SMALL_BYTES = 1 << 20
_FORM_BYTES = 8 << 20
_FORM_JOBS = 500

# A request selects at most this many jobs by ID.
_MAX_IDS = 100

# Nodes before 0.13 know only this function. They reject the parameter that names it, and omit it from their responses.
_DEFAULT_HASH = "sha512"

# The default of a filter. It is not None, so that client=os.environ.get("UNSET") is an error rather than "everybody".
_UNSET: Any = ...

_log = logging.getLogger("jobnode")

# The node is down, or the connection broke.
_TRANSPORT_ERRORS = (OSError, http.client.HTTPException, json.JSONDecodeError, UnicodeDecodeError)

# host[:port][/path]
_ADDRESS = re.compile(
    r"(\[.+]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(/.*)?", re.IGNORECASE)


class Refused(Exception):
    """The cluster rejected a request. `kind` is the stable problem type ("iterations-invalid"); the message says what to do."""

    def __init__(self, status: int, kind: str, detail: str) -> None:
        super().__init__(detail)
        self.status = status
        self.kind = kind

    def __reduce__(self) -> tuple[Any, ...]:
        """Makes the exception picklable. Otherwise, raising it in a worker would break a multiprocessing pool."""
        return type(self), (self.status, self.kind, str(self))


class EnqueueError(Exception):
    """`enqueue_many` failed partway; `__cause__` is the underlying error.

    `ids` has one entry per job read so far: its ID, or None if the cluster has not acknowledged it.
    """

    def __init__(self, message: str, ids: list[str | None]) -> None:
        super().__init__(message)
        self.ids = ids

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.ids)


@dataclass(frozen=True)
class Result:
    """A pulled result. `result` has 128 hexadecimal digits if `hash` is sha512, and 64 if it is sha256.

    `deliveries` is the number of leased deliveries, including this one, or None if this pull had no lease.
    """

    id: str
    result: str
    iterations: int
    name: str | None
    deliveries: int | None = None
    hash: str = _DEFAULT_HASH


@dataclass(frozen=True)
class Job:
    """The current state of a job: pending, running, completed, pulled or cancelled. `progress` goes from 0 to 1.

    `eta_seconds` estimates the time to completion, and `starts_in_seconds` the time until a waiting job starts."""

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


@dataclass(frozen=True)
class Batch:
    """A batch, or one client's part of it. `state` is running, paused, done or cancelled. `progress` goes from 0 to 1.

    `pending` counts all unfinished jobs, including the `paused` ones. `expired` counts results that nobody pulled in time.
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


@dataclass(frozen=True)
class Change:
    """The outcome of a bulk action: how many `jobs` it changed, or would change. If none, `detail` says why."""

    jobs: int
    detail: str
    dry_run_id: str | None = None


class Cluster:
    """A client for one cluster.

    `node` is one or more nodes, as "host:port" or URL, from which the client discovers the others; or a load balancer.
    `patience` is the retry timeout: how many seconds to keep retrying a request before raising an error.
    The client is thread-safe, and can be pickled for use in other processes.
    """

    def __init__(
        self, node: str | Iterable[str] = "127.0.0.1:5000", *, token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None, patience: float = 60,
    ) -> None:
        scheme = "https" if ca_file else "http"
        names = re.split(r"[\s,\ufeff]+", node if isinstance(node, str) else " ".join(node))
        # _seeds were passed in, _advertised come from the nodes, and _nodes is their union. Requests go to _nodes[0].
        self._seeds = [_url(name, scheme) for name in names if name]
        if not self._seeds:
            raise ValueError("The node address is empty: specify one, such as 127.0.0.1:5000.")
        self._advertised: list[str] = []
        self._nodes = self._seeds
        self._token = token and token.strip("\ufeff \t\r\n")
        # Keep the content rather than the path: a pickled client may run on another machine.
        self._ca = Path(ca_file).read_text("ascii", "ignore") if ca_file else None
        _opener(self._ca, True)
        self._retry_timeout = patience
        self._ask_for_others_at = 0.0
        self._has_warned = False
        # Keys of failed pulls that may have removed results, by process ID, batch and client.
        self._unresolved_pulls: dict[tuple[int, str, str | None], list[str]] = {}

    def __getstate__(self) -> dict[str, Any]:
        """Drops per-process state when pickling: monotonic time is not comparable across machines."""
        return {**vars(self), "_ask_for_others_at": 0.0, "_unresolved_pulls": {}}

    def enqueue(
        self, data: Data, iterations: int | str, *, name: str | None = "", batch: str | None = "", priority: int = 0,
        key: str | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
    ) -> str:
        """Enqueues a job and returns its ID. Repeating the call with the same `key`, even after a restart, creates no duplicate.

        `data` is text or bytes, or for data of any size, a `pathlib.Path`, an open file or a generator of bytes.
        With `proof`, the cluster keeps the job's checkpoints, which the `proof` method returns. `hash` is sha512 or sha256.
        """
        query = {**_to_settings(iterations, batch, priority, proof, hash), "name": name or ""}
        with contextlib.ExitStack() as files:
            response = self._call("PUT", "/enqueue", query, _stream(data, files), key or str(uuid.uuid4()))
        return str(response["id"])

    def enqueue_many(
        self, jobs: Iterable[Data | tuple[str, Data]] | Mapping[str, Data], iterations: int | str, *,
        batch: str | None = "", priority: int = 0, key: str | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
    ) -> list[str]:
        """Enqueues many jobs and returns their IDs in input order. Much faster than calling `enqueue` in a loop.

        Each job is data as for `enqueue`, or a (name, data) pair. For a path, the name defaults to the file name.
        The first failure raises EnqueueError. Repeating the call with the same jobs and `key` creates only the missing ones.
        """
        if isinstance(jobs, (str, bytes, bytearray, memoryview, os.PathLike)):
            raise TypeError("enqueue_many takes a collection of jobs, such as a list or Path.iterdir(). For one, use enqueue.")
        upload = _BulkUpload(self, _to_settings(iterations, batch, priority, proof, hash), key)
        try:
            for job in jobs.items() if isinstance(jobs, Mapping) else jobs:
                upload.add(*(job if isinstance(job, tuple) else (_name_of(job), job)))
            upload.flush()
        except Exception as error:
            raise EnqueueError(f"Stopped after {sum(map(bool, upload.ids))} jobs: {error}", upload.ids) from error
        return [job for job in upload.ids if job]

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
            body = io.BytesIO(json.dumps(ids[begin:begin + 4096]).encode())
            done += self._call("POST", "/ack", {}, body, str(uuid.uuid4()), media_type="application/json")
        return done

    def results(self, count: int, *, batch: str = "", lease: float = 60, client: str = _UNSET) -> Iterator[Result]:
        """Waits for `count` results, and yields them as they complete. Logs a warning if the `batch` is paused.

        A result is acknowledged when the loop asks for the next one, and the last one when the loop ends. If the process dies
        before that, the result is redelivered after `lease` seconds; if the loop exits early, after one second. So `ack` the
        result before a `break`.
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
        return str(self._call("GET", f"/jobs/{urllib.parse.quote(job)}/proof", {}, parse=lambda body: body.read().decode()))

    def jobs(
        self, *, batch: str = _UNSET, search: str = _UNSET, state: str = _UNSET, client: str = _UNSET, all_clients: bool = False,
    ) -> Iterator[Job]:
        """Lists the caller's jobs, or those of `client` or `all_clients`. The other filters are those of `cancel_jobs`."""
        query = _to_query(batch=batch, search=search, state=state, client=client, limit=1000)
        while True:
            page = self._call("GET", "/jobs", query, own_jobs=not all_clients)
            yield from map(_to_job, page["jobs"])
            if not page["nextCursor"]:
                return
            query["cursor"] = page["nextCursor"]

    def batches(self, *, client: str = _UNSET, all_clients: bool = False) -> list[Batch]:
        """Lists the caller's batches, or those of `client` or `all_clients`."""
        return [_to_batch(found) for found in self._call("GET", "/batches", _to_query(client=client), own_jobs=not all_clients)]

    def batch(self, name: str, *, client: str = _UNSET, all_clients: bool = False) -> Batch:
        """Returns the caller's part of a batch, or that of `client` or `all_clients`. An unknown batch raises Refused."""
        return self._batch(name, client, all_clients, math.inf)

    def wait_batch(
        self, name: str, timeout: float | None = None, *, on_progress: Callable[[Batch], object] | None = None,
        client: str = _UNSET, all_clients: bool = False,
    ) -> Batch:
        """Waits until `batch(name)` has no unfinished jobs, and returns it. Check `cancelled`: those jobs have no result.

        Logs a warning if the batch is paused, and raises TimeoutError after `timeout` seconds. `on_progress` is called with the
        batch at least every two seconds; an exception from it ends the wait.
        """
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        delay, was_paused = 0.05, False
        while True:
            found = self._batch(name, client, all_clients, end + 1)
            if on_progress:
                on_progress(found)
            if found.pending == 0:
                return found
            if found.state == "paused" and not was_paused:
                _warn_of_pause(f"batch {name}")
            left = end - time.monotonic()
            if left <= 0:
                raise TimeoutError(f"Batch {name} is still {found.state} after {timeout} s. Wait for it again, or cancel it.")
            time.sleep(min(delay, left))
            delay, was_paused = min(2, 1.5 * delay), found.state == "paused"

    def cancel(self, job: str) -> None:
        """Cancels an unfinished job."""
        self._call("DELETE", f"/jobs/{urllib.parse.quote(job)}", {})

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
        return str(self._call("GET", "/caller", {})["name"])

    def status(self) -> dict[str, Any]:
        """Returns the response of GET /status. Its `verdict` is a human-readable health summary."""
        return self._status(math.inf)

    def _batch(self, name: str, client: str, all_clients: bool, limit: float) -> Batch:
        get = functools.partial(self._call, "GET", query=_to_query(client=client), limit=limit, own_jobs=not all_clients)
        # Nodes before 0.12 can only list batches, and a URL path cannot hold "." or "..".
        if _require("name", name) not in (".", ".."):
            try:
                return _to_batch(get(f"/batches/{urllib.parse.quote(name, safe='')}"))
            except Refused as rejection:
                if rejection.status != 405:
                    raise
        for found in get("/batches"):
            if found["name"] in (name, unicodedata.normalize("NFC", name)):
                return _to_batch(found)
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
        def send(more: dict[str, str]) -> Any:
            return self._call("POST", f"/jobs/{action}", {**query, **more}, io.BytesIO(), str(uuid.uuid4()), own_jobs=True)

        try:
            # Nodes before 0.12 would ignore the Prefer header and change everybody's jobs, but they reject this parameter.
            found = send({"allClients": "true" if all_clients else "false"})
        except Refused as rejection:
            if rejection.kind != "parameter-invalid" or "allClients" not in str(rejection):
                raise
            found = send({} if all_clients or "client" in query else {"client": self.client_name()})
        return Change(found["jobs"], found["detail"], found.get("dryRunId"))

    def _pull(self, top: int, source: dict[str, str], lease: float | None, wait: float, key: str) -> list[Result]:
        query: dict[str, Any] = {"top": top, **source}
        if lease is not None:
            query["lease"] = f"{round(1000 * lease)}ms"
        if wait > 0:
            query["wait"] = f"{round(1000 * wait)}ms"
        found = self._call("POST", "/pullCompleted", query, io.BytesIO(), key, wait=wait)
        return [
            Result(job["id"], job["result"], job["iterations"], job["name"], job.get("deliveries"), _hash_of(job))
            for job in found]

    def _status(self, limit: float) -> dict[str, Any]:
        found: dict[str, Any] = self._call("GET", "/status", {}, limit=limit)
        scheme = self._nodes[0].split("://")[0]
        self._advertised = [_url(node["apiAddress"], scheme) for node in found["nodes"] if node["apiAddress"]]
        self._nodes = list(dict.fromkeys([*self._nodes, *self._advertised]))
        return found

    def _job(self, job: str, wait: float, limit: float = math.inf) -> Job:
        query = {"wait": f"{round(1000 * wait)}ms"}
        return _to_job(self._call("GET", f"/jobs/{urllib.parse.quote(job)}", query, limit=limit))

    def _call(
        self, method: str, path: str, query: dict[str, Any], body: IO[bytes] | None = None, key: str | None = None, *,
        media_type: str = "application/octet-stream", wait: float = 0, limit: float = math.inf, own_jobs: bool = False,
        parse: Callable[[Any], Any] = json.load, read: Callable[[Any], Any] = lambda response: response,
    ) -> Any:
        """Retries a request until the retry timeout expires or the deadline `limit` (monotonic time) passes.

        `read` receives the JSON of a successful response. A Refused that it raises is handled like an error response.
        """
        now = time.monotonic()
        if now >= self._ask_for_others_at:
            # Rediscover periodically: membership changes, and a new cluster may not know all of its nodes yet.
            self._ask_for_others_at = now + (60 if len(self._nodes) > 1 else 1)
            self._status(limit)
        end = min(limit, now + wait + self._retry_timeout)
        headers = {"Accept": "application/json"}
        if body:
            headers["Content-Type"] = media_type
        start = body.tell() if body else 0
        if isinstance(body, io.BytesIO):
            # Files may grow, so they are sent chunked instead.
            headers["Content-Length"] = str(len(body.getbuffer()) - start)
        if key:
            # http.client encodes headers as Latin-1, but nodes decode them as UTF-8.
            headers["Idempotency-Key"] = key.encode().decode("latin-1")
        if own_jobs:
            headers["Prefer"] = "own-jobs"
        if self._token:
            headers["Authorization"] = f"Bearer {self._token}"
        while True:
            node = self._nodes[0]
            blocks = None
            if body:
                body.seek(start)
                blocks = iter(functools.partial(body.read, 1 << 16), b"")
            request = urllib.request.Request(f"{node}{path}?{urllib.parse.urlencode(query)}", blocks, headers, method=method)
            delay = 0.2
            responded = False
            error: Exception
            try:
                # The timeout applies per socket operation, so a slow upload does not fail.
                timeout = min(30 + wait, max(0.1, limit - time.monotonic()))
                with _opener(self._ca, _bypasses_proxy(node)).open(request, timeout=timeout) as response:
                    return read(parse(response))
            except (urllib.error.HTTPError, Refused) as rejection:
                error = rejection if isinstance(rejection, Refused) else _parse_error(rejection)
                # 501 means that the cluster has an older node, so retrying does not help.
                if (error.status != 429 and error.status < 500) or error.status == 501:
                    raise error from None
                delay = _retry_delay(None if isinstance(rejection, Refused) else rejection.headers.get("Retry-After"))
                responded = True
            except _TRANSPORT_ERRORS as problem:
                error = problem
                if not self._advertised and not self._has_warned:
                    self._has_warned = True
                    _log.warning("jobnode: %s is unreachable (%s). Retrying.", node, getattr(error, "reason", error))
            if time.monotonic() > end:
                raise TimeoutError(f"The cluster did not respond in time: {error}") if end == limit else error
            self._fail_over(node, responded)
            time.sleep(max(0, min(delay * random.uniform(0.5, 1), limit - time.monotonic())))

    def _fail_over(self, failed: str, responded: bool) -> None:
        """Fails over to the next address, unless another thread already has.

        A seed that no node advertises may be a load balancer, and the nodes behind it may not be routable. They are therefore
        tried only after the balancer fails to respond.
        """
        first, *others = self._nodes
        if first != failed:
            return
        nodes = [*others, failed]
        balancers = [node for node in nodes if node in self._seeds and node not in self._advertised]
        self._nodes = list(dict.fromkeys([*balancers, *nodes])) if responded or failed not in balancers else nodes


class _BulkUpload:
    """Packs small jobs into multipart forms, which a node hashes in SIMD lanes, and sends large ones individually.

    A request's content and idempotency key depend only on the jobs up to its last one, so a rerun replays identical requests
    before it gets any further.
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
        except Refused as rejection:
            if rejection.status != 413:
                raise
            # A proxy may limit the request size. Fall back to one request per job.
            for job in self._form:
                self._send_one(*job)
        self._form, self._form_bytes = [], 0

    def _send_one(self, index: int, name: str, data: Data) -> None:
        self.ids[index] = self._cluster.enqueue(data, name=name, key=f"{self._key}-{index}", **self._settings)

    def _read_ids(self, entries: list[dict[str, Any]]) -> None:
        """The response has an ID or a problem for each job. A final problem may apply to all remaining jobs."""
        for (index, _, _), entry in zip(self._form, entries):
            self.ids[index] = entry.get("id", self.ids[index])
        for entry in entries:
            if "id" not in entry:
                raise _to_refused(entry["status"], entry)


class _LeasedResults:
    """The results leased by one `results` loop. While the loop processes one, a thread renews the lease on all that remain.

    Clusters with older nodes do not support leases; there, a pull removes results permanently.
    """

    def __init__(self, cluster: Cluster, batch: str, client: str, lease: float) -> None:
        self._cluster = cluster
        self._batch = batch
        self._client = client
        self._was_paused = False
        self._lease = lease
        self._no_leases_until = 0.0
        self._finished: list[str] = []
        self._acknowledged_at = self._pulled_at = time.monotonic()
        self._closed = threading.Event()
        # Guards the fields below. _key is the idempotency key of the last pull, as long as it holds any results.
        self._lock = threading.Lock()
        self._key: str | None = None
        self._top = 1
        self._ready: list[Result] = []
        self._started: set[str] = set()
        threading.Thread(target=self._renew, name="jobnode leases", daemon=True).start()

    def next(self, count: int) -> Result:
        """Returns the next result. `count` is how many the loop still needs."""
        check_at = time.monotonic() + 10
        while True:
            with self._lock:
                if self._ready:
                    self._started.add(self._ready[0].id)
                    return self._ready.pop(0)
            if self._batch and time.monotonic() > check_at:
                self._check_for_pause()
                check_at = time.monotonic() + 10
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
        """Acknowledges the processed results, and releases the rest by shortening their lease to a second."""
        self._closed.set()
        self._acknowledge()
        if self._key:
            self._cluster.pull(self._top, batch=self._batch, lease=1, key=self._key, client=self._client)

    def _check_for_pause(self) -> None:
        # The batch may have no jobs yet.
        with contextlib.suppress(Refused, *_TRANSPORT_ERRORS):
            is_paused = self._cluster.batch(self._batch, all_clients=True, client=self._client).state == "paused"
            if is_paused and not self._was_paused:
                _warn_of_pause(f"batch {self._batch}")
            self._was_paused = is_paused

    def _acknowledge(self) -> None:
        ids, self._finished = self._finished, []
        try:
            if ids:
                self._cluster.ack(ids)
        except Refused as rejection:
            self._suspend_leases(rejection)
            _log.warning("jobnode: %d finished results may be delivered again. %s", len(ids), rejection)
        self._acknowledged_at = time.monotonic()

    def _pull(self, count: int) -> None:
        key = _new_pull_key()
        found: list[Result] = []
        if time.monotonic() < self._no_leases_until:
            found = self._cluster.pull(min(count, 1000), batch=self._batch, client=self._client)
        else:
            # Prefetch about one second of work, so that slow work is spread across consumers.
            speed = len(self._started) / max(0.001, time.monotonic() - self._pulled_at)
            self._top = min(count, 1000, max(1, int(speed)))
            try:
                found = self._cluster.pull(self._top, batch=self._batch, lease=self._lease, wait=20, key=key, client=self._client)
            except Refused as rejection:
                self._suspend_leases(rejection)
        with self._lock:
            self._started = set()
            self._ready = found
            self._key = key if found and found[0].deliveries else None
        self._pulled_at = time.monotonic()
        if not found:
            time.sleep(0.2)

    def _suspend_leases(self, rejection: Refused) -> None:
        """Disables leases for a minute if the error comes from an older node, which may soon be upgraded. Otherwise re-raises."""
        if rejection.kind not in ("node-outdated", "parameter-invalid", "path-unknown"):
            raise rejection
        self._no_leases_until = time.monotonic() + 60

    def _renew(self) -> None:
        while not self._closed.wait(self._lease / 3):
            key = self._key
            if key:
                try:
                    held = self._cluster.pull(self._top, batch=self._batch, lease=self._lease, key=key, client=self._client)
                except (Refused, *_TRANSPORT_ERRORS) as error:
                    _log.warning("jobnode: could not renew the lease: %s", error)
                    continue
                with self._lock:
                    # If the lease had already expired, another consumer may hold some of the results now.
                    if key == self._key:
                        self._ready = [result for result in held if result.id not in self._started]


def _require(name: str, value: object) -> str:
    if value is None or not str(value).strip():
        raise ValueError(f"{name} is empty. An empty value never means all jobs.")
    return str(value)


def _to_query(**filters: object) -> dict[str, str]:
    return {name: _require(name, value) for name, value in filters.items() if value is not _UNSET}


def _to_settings(iterations: int | str, batch: str | None, priority: int, proof: bool, function: str) -> dict[str, Any]:
    settings = {"iterations": iterations, "batch": batch or "", "priority": priority}
    if proof:
        settings["proof"] = "true"
    if function != _DEFAULT_HASH:
        settings["hash"] = function
    return settings


def _hash_of(found: dict[str, Any]) -> str:
    return str(found.get("hash", _DEFAULT_HASH))


def _to_job(found: Any) -> Job:
    fields = ("id", "state", "progress", "result", "name", "batch", "etaSeconds", "startsInSeconds")
    return Job(*[*map(found.get, fields), found.get("paused", False), found.get("client"), _hash_of(found)])


def _to_batch(found: dict[str, Any]) -> Batch:
    """Nodes before 0.12 report no state, owners or total."""
    counts = {field: found.get(field, 0) for field in ("pending", "completed", "pulled", "cancelled", "expired")}
    pending, paused, total = counts["pending"], found.get("paused", 0), sum(counts.values())
    state = ("paused" if paused == pending else "running") if pending else "cancelled" if counts["cancelled"] == total else "done"
    return Batch(
        found["name"], found.get("state") or state, tuple(found.get("owners") or filter(None, [found.get("client")])), total,
        paused=paused, progress=found["progress"], eta_seconds=found.get("etaSeconds"), **counts)


def _warn_of_pause(subject: str) -> None:
    _log.warning("jobnode: %s is paused. Waiting until it is resumed.", subject)


def _new_pull_key() -> str:
    """The "once:" prefix makes the first response final, even if empty, so a delayed duplicate cannot remove results."""
    return f"once:{uuid.uuid4()}"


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


def _bypasses_proxy(node: str) -> bool:
    """True if no proxy is configured, or if the address is private and thus out of a corporate proxy's reach."""
    try:
        return not urllib.request.getproxies() or not ipaddress.ip_address(
            socket.getaddrinfo(urllib.parse.urlsplit(node).hostname, None)[0][4][0]).is_global
    except OSError:
        return False


def _retry_delay(retry_after: str | None) -> float:
    """Proxies may send Retry-After as an HTTP date. The delay is capped at a minute in case of clock skew."""
    try:
        return min(60, float(retry_after or 1))
    except ValueError:
        date = email.utils.parsedate_tz(retry_after)
        return min(60, max(0, email.utils.mktime_tz(date) - time.time())) if date else 1


def _parse_error(rejection: urllib.error.HTTPError) -> Refused:
    try:
        return _to_refused(rejection.code, json.load(rejection))
    except (*_TRANSPORT_ERRORS, LookupError, TypeError):
        return Refused(rejection.code, "unknown", f"The node returned HTTP {rejection.code}.")


def _to_refused(status: int, problem: dict[str, Any]) -> Refused:
    return Refused(status, problem["type"].rsplit("/", 1)[-1], problem["detail"])


def _name_of(data: Data) -> str:
    """The file name of a path, which need not be valid UTF-8."""
    return os.fsencode(Path(data).name).decode(errors="replace") if isinstance(data, os.PathLike) else ""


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
