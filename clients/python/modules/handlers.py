"""Running the handlers of `process`."""

from __future__ import annotations

import inspect
import signal
import sys
from collections.abc import Callable
from concurrent import futures
from typing import Any

from .consuming import _MIN_LEASE_SECONDS, _Consumer
from .messages import _warn
from .public import Result


def _run_handlers(
    consumer: _Consumer, handler: Callable[[Result], object], on_failure: Callable[[Result, Exception], object] | None,
) -> None:
    """One of the concurrent loops of `process`. Whatever ends it stops the others too."""
    try:
        while result := consumer.next():
            delay: float | None = consumer.backoff(result)
            has_failed = False
            try:
                returned = _await_futures(handler(result))
            except KeyboardInterrupt:
                delay = _MIN_LEASE_SECONDS
                raise
            except Exception as error:
                # Ctrl-C becomes a stop only once the main thread's handler has cleaned up, which may take long.
                has_failed = getattr(error, "returncode", None) != -signal.SIGINT and not consumer.is_stopping
                if on_failure:
                    _require_finished(_await_futures(on_failure(result, error)))
                else:
                    _warn(f"{_describe_result(result)} failed in delivery {result.deliveries}: {type(error).__name__}: {error}. "
                          f"It is {_describe_retry(result, consumer.backoff(result))}.")
                has_failed = has_failed and consumer.confirm_failure()
            else:
                _require_finished(returned)
                delay = None
            finally:
                consumer.finish(result, delay, has_failed)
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


def _describe_retry(result: Result, delay: float) -> str:
    """Only the first retry goes ahead of the backlog."""
    return f"retried in {delay:g} s" + (", or later if other results are waiting" if (result.deliveries or 1) > 1 else "")


def _describe_result(result: Result) -> str:
    return f"the result of {result.name or 'a job'} ({result.id})"
