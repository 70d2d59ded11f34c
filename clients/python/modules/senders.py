"""Telling the cluster that a batch is still being filled."""

from __future__ import annotations

import io
import socket
import threading
import time
import uuid
from typing import Any

from .connection import _Connection
from .deadlines import _NO_DEADLINE, _Deadline
from .failures import _is_final
from .messages import _warn
from .names import _short_hash
from .public import Refused
from .sockets import _TRANSPORT_ERRORS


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
            if is_run:
                # By this hash, a cluster without tokens recognizes the machine at a new address.
                query.update(run=uuid.uuid4().hex, machine=_short_hash(socket.gethostname().split(".")[0].lower()))
            if replace:
                query["replace"] = "true"
            self._may_be_registered = True
            try:
                begun = self._send("POST", query)
            except Refused as rejection:
                self._may_be_registered = not _is_final(rejection)
                raise
            if "run" in begun:
                self._origin["run"] = begun["run"]
            self._is_registered = True
            self._heartbeat.start()
            if "warning" in begun:
                _warn(begun["warning"])
        return self._origin

    def finish(self, prefer: str = "") -> dict[str, Any]:
        """Says that every job has been sent, and returns what that has changed."""
        self._stopped.set()
        report = self._send("DELETE", {}, prefer=prefer) if self._is_registered else {}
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

    def _send(self, method: str, query: dict[str, Any], limit: _Deadline = _NO_DEADLINE, prefer: str = "") -> dict[str, Any]:
        query = {"batch": self._batch, **self._origin, **query}
        return dict(self._connection.call(
            method, "/senders", query, io.BytesIO(), limit=limit, is_upkeep=method == "PUT", prefer=prefer))
