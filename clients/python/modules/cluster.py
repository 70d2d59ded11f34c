"""The public calls."""

from __future__ import annotations

import contextlib
import functools
import io
import math
import os
import re
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sized
from typing import Any, TypeVar

from .connection import _Connection, _Scope
from .consuming import _MAX_LEASE_SECONDS, _Consumer, _new_pull_key, _pull, _settle
from .deadlines import _NO_DEADLINE, _Abort, _Deadline, _shared, _stoppable
from .failures import _is_final
from .fields import (
    _UNSET, _require, _to_batch, _to_ids, _to_job, _to_query, _to_result, _to_segment, _to_senders, _to_settings, _to_text,
)
from .files import _InputFiles
from .handlers import _describe_result, _describe_retry, _require_plain_function, _run_handlers
from .messages import _count, _enumerate, _warn
from .names import _AnyPath, _escape, _name_of, _short_hash, _to_name, _to_paths
from .public import _DEFAULT_HASH, Batch, Change, Data, EnqueueError, IncompleteBatch, Job, Refused, Result, _Id
from .reports import _describe_incomplete, _describe_sender, _report_run, _warn_of_content, _warn_of_names, _warn_of_pause
from .senders import _SenderLease
from .sending import _TINY_BYTES, _JobKeys, _RawPath, _Submission, _upload
from .streams import _read_once

_State = TypeVar("_State")
_Self = TypeVar("_Self")

# A request selects at most this many jobs by ID.
_MAX_IDS = 100

# The key of an `enqueue_many` call that was given none. It names the call's sender, and the prefix of its jobs' keys.
_GENERATED_KEY = re.compile(r"generated:([\da-f]{12}):([\da-f]{32})")


class Cluster:
    """A client for one cluster.

    `node` is one or more nodes, as "host:port" or URL, from which the client discovers the others; or a load balancer.
    `token` is an API token, and `ca_file` the certificate of a private CA, which also makes HTTPS the default.
    Where these are None, they come from JOBNODE_NODE, JOBNODE_TOKEN_FILE or JOBNODE_TOKEN, and JOBNODE_CA, or else from what
    `jobnode login` has saved, as in the CLI.
    `retry_timeout` is how many seconds to keep retrying a request before raising an error. By default, that is 60, and a
    consumer without a count outlasts any outage once the client has reached the cluster.
    The client is thread-safe, and can be pickled for use in other processes.
    """

    def __init__(
        self, node: str | Iterable[str] | None = None, *, token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None, retry_timeout: float | None = None,
    ) -> None:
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

    def __enter__(self: _Self) -> _Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections, as garbage collection would. Calls in progress go on, and a later one connects again."""
        self._connection.close()

    def enqueue(
        self, data: Data, iterations: int | str, *, name: str | None = "", batch: str | None = "", priority: int = 0,
        key: _Id | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
    ) -> str:
        """Enqueues a job and returns its ID. Repeating the call with the same `key`, even after a restart, creates no duplicate.

        `data` is text or bytes, or for data of any size, a `pathlib.Path`, an open file or a generator of bytes.
        Only its digest is sent, except for short text and bytes. A stream that an earlier call has read is rewound or refused.
        With `proof`, the cluster keeps the job's checkpoints, which the `proof` method returns. `hash` is sha512 or sha256.
        """
        settings, key = _to_settings(iterations, batch, priority, proof, hash), _to_text(key or uuid.uuid4())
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
        batch: str | None = "", priority: int = 0, key: _Id | None = None, proof: bool = False, hash: str = _DEFAULT_HASH,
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
            key = _to_text(key)
            keys: Callable[[int, int | None], str] = _JobKeys(key).next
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
        other_matches = inputs.find_other_matches() if batch else ""
        summary = "Stopped after {}"
        try:
            submission.origin = sender.start(len({path for _, path in inputs.files}), is_run=True, replace=replace)
            with submission:
                for file, path in inputs.files:
                    submission.add(_to_name(file), _RawPath(file), is_stable=True, path=_escape(path))
            if not errors:
                summary = "Enqueued {}, but could not finish the run"
                _report_run(sender.finish(prefer=other_matches), batch)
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
        self, top: int = 100, *, batch: str = "", lease: float | None = None, wait: float = 0, key: _Id | None = None,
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
            return _pull(self._connection, top, source, lease, _to_text(key), wait=wait)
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

    def ack(self, ids: _Id | Iterable[_Id]) -> list[str]:
        """Acknowledges leased results, so that they are not redelivered.

        Returns the IDs, omitting those that are unknown or were already acknowledged.
        """
        texts = _to_ids(ids)
        done: list[str] = []
        for begin in range(0, len(texts), 4096):
            done += _settle(self._connection, "/ack", {}, texts[begin:begin + 4096])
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
        """Yields `count` results as they complete, or all for math.inf.

        A result counts as processed when the loop asks for the next one. If the loop ends otherwise, the current result counts
        as failed, so `ack` it before a `break`, and after a lone `next`. Leases, retries and warnings are those of `process`.
        """
        source = {"batch": batch, **_to_query(client=client)}
        while count > 0:
            # Results pulled before a fork belong to the parent, so a child goes on with a consumer of its own.
            consumer = _Consumer(self, source, count, lease, ignores_upkeep_errors=True)
            try:
                while result := consumer.next():
                    deliveries = result.deliveries or 1
                    if deliveries > 2:
                        _warn(f"{_describe_result(result)} was not processed in {deliveries - 1} deliveries. If it fails again, "
                              f"it is {_describe_retry(result, consumer.backoff(result))}. To drop it, acknowledge it.")
                    is_processed = False
                    try:
                        yield result
                        is_processed = True
                    finally:
                        consumer.finish(result, None if is_processed else consumer.backoff(result))
                    count -= 1
            finally:
                consumer.close()

    def read(self, job: _Id) -> Job:
        """Returns a job's state without pulling its result."""
        return self._job(job, 0)

    def wait(self, job: _Id, timeout: float | None = None, *, stop: threading.Event | None = None) -> Job:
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

    def proof(self, job: _Id, *, partial: bool = False) -> str:
        """Returns the proof of a completed job that was enqueued with `proof=True`, as `jobnode verify` reads it.

        With `partial`, an unfinished job has a proof too, of the iterations that it has done so far.
        """
        query = {"partial": "true"} if partial else {}
        path = f"/jobs/{_to_segment('A job ID', job)}/proof"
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
        gaps = [_describe_sender(sender) for sender in _to_senders(pages[-1])]
        for is_cancelled, state in (False, "unfinished"), (True, "cancelled"):
            if names := [job["name"] or job["id"] for job in missing if (job["state"] == "cancelled") == is_cancelled]:
                gaps.append(f"{_count(len(names), state + ' job')}: {_enumerate(names)}.")
        if expired:
            gaps.append(f"{_count(expired, 'job')} expired.")
        if expired or any(job["state"] == "cancelled" for job in missing):
            gaps.append("To replace lost jobs, send their files again or, for jobs without a file, use a new batch.")
        if suspect := pages[-1].get("suspect"):
            gaps.append(suspect)
        if not gaps and not pages[-1]["complete"]:
            gaps.append("It changed while it was read: repeat the call.")
        if gaps:
            raise IncompleteBatch(f"Batch {name} is incomplete. {' '.join(gaps)}", results, (job["id"] for job in missing))
        if pull:
            self.ack(job["id"] for job in jobs if job["state"] == "completed")
            self._pull_superseded(name, scope, client)
        return results

    def _pull_superseded(self, batch: str, scope: _Scope, client: str) -> None:
        """Superseded results would otherwise stay in the queue for ever, and count against their client's quota."""
        unfinished = 0
        for page in self._pages("/jobs", _to_query(batch=batch, state="superseded", limit=1000), scope):
            self.ack(job["id"] for job in page["jobs"] if job["state"] == "completed")
            unfinished += sum(job["state"] not in ("completed", "pulled", "cancelled") for job in page["jobs"])
        if unfinished:
            owner = ", all_clients=True" if client is _UNSET else f", client={client!r}"
            _warn(f"could not pull {_count(unfinished, 'unfinished superseded job')}. "
                  f"To cancel that work, call cancel_jobs(batch={batch!r}, state='superseded'{'' if scope.is_own else owner}).")

    def dismiss_senders(self, batch: str) -> None:
        """Accepts an incomplete batch as it is, by removing the caller's senders. An operator removes everybody's."""
        self._connection.call("DELETE", "/senders", _to_query(batch=batch))

    def cancel(self, job: _Id) -> None:
        """Cancels an unfinished job."""
        self._connection.call("DELETE", f"/jobs/{_to_segment('A job ID', job)}", {})

    def cancel_jobs(self, **selection: Any) -> Change:
        """Cancels the unfinished jobs that match all of `ids`, `batch`, `client`, `search` (in the name) and `state`.

        At least one of these is required, and none may be empty or None. Without `ids`, `client` or `all_clients`, only the
        caller's jobs are selected, and a `batch` that has only others' jobs raises Refused.
        `dry_run` only counts the jobs; repeat the call with its `dry_run_id` to change no others.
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
        pages = self._pages("/batches", {**filters, "limit": "1000"}, scope, limit)
        batches = [_to_batch(found) for page in pages for found in page["batches"]]
        return sorted(batches, key=lambda batch: batch.name.encode("utf-16-be"))

    def _batch(self, name: str, scope: _Scope, limit: _Deadline) -> Batch:
        # A URL path cannot hold these two names.
        if _require("name", name) not in (".", ".."):
            return _to_batch(scope.get(f"/batches/{_to_segment('name', name)}", {}, limit))
        for found in self._list_batches({"search": name}, scope, limit):
            if found.name == name:
                return found
        raise Refused(404, "batch-unknown", f"There is no batch {name}.")

    def _change(
        self, action: str, settings: dict[str, str], *, ids: _Id | Iterable[_Id] = _UNSET, batch: str = _UNSET,
        client: str = _UNSET, search: str = _UNSET, state: str = _UNSET, all_clients: bool = False, dry_run: bool = False,
        dry_run_id: str = _UNSET,
    ) -> Change:
        query = _to_query(batch=batch, client=client, search=search, state=state)
        if not query and ids is _UNSET:
            raise ValueError('Select jobs with ids, batch, client, search or state. state="pending" is all unfinished jobs.')
        query.update(settings, **_to_query(dryRun="true" if dry_run else _UNSET, dryRunId=dry_run_id))
        if ids is _UNSET:
            return self._send_change(action, query, all_clients)
        texts = list(dict.fromkeys(_require("An ID", job) for job in _to_ids([] if ids is None else ids)))
        _require("ids", texts or None)
        parts = [{**query, "id": ",".join(texts[begin:begin + _MAX_IDS])} for begin in range(0, len(texts), _MAX_IDS)]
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
        is_default = not (all_clients or "client" in query or "id" in query)
        query = {**query, "allClients": "true" if all_clients else "false"}
        found = self._connection.call("POST", f"/jobs/{action}", query, io.BytesIO(), str(uuid.uuid4()), own_jobs=is_default)
        return Change(found["jobs"], found["detail"], found.get("dryRunId"))

    def _job(self, job: _Id, wait: float, limit: _Deadline = _NO_DEADLINE) -> Job:
        return _to_job(self._connection.call("GET", f"/jobs/{_to_segment('A job ID', job)}", {}, wait=wait, limit=limit))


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
