"""Choosing the node that gets the next request."""

from __future__ import annotations

import contextlib
import functools
import json
import queue
import random
import re
import threading
import time
from collections.abc import Callable
from typing import Any

from .addresses import _url
from .messages import _warn
from .probes import _PROBE_SECONDS
from .public import Refused
from .sockets import _TRANSPORT_ERRORS
from .transport import _Http

_MAX_PROBES = 8

# How often a client that is on a discovered address probes the given ones.
_RETURN_SECONDS = 30

# The versions whose /livez does not name their cluster: those before 0.36.
_WITHOUT_CLUSTER_HEADER = re.compile(r"0\.([12]?\d|3[0-5])\.")


class _Nodes:
    """Chooses the address for the next request. The `given` addresses come first, and define the cluster.

    Another cluster may listen at a discovered address, as when the given one is a tunnel. So the client moves there only after a
    probe has found a node ID that it knows. That probe has the token, so without TLS, /livez must first name the cluster.

    Threads share this state without a lock, so collections are replaced, not changed.
    """

    def __init__(self, given: list[str], http: _Http) -> None:
        self.given = given
        self.discovered: list[str] = []
        self.http = http
        self._current = given[0]
        self._ids: frozenset[str] = frozenset()
        # The cluster's ID, and the addresses of the nodes that are too old to name it.
        self._cluster_id: str | None = None
        self._old_nodes: frozenset[str] = frozenset()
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
            self._warn_of_foreign(reporter)
            return False
        advertised = [node["apiAddress"] for node in members if not node.get("computeOnly")]
        # A node that was given for HTTPS must not get the token over HTTP, because another one has answered that way.
        others = [address for address in advertised if address and _url(address, "https") not in self.given]
        scheme = reporter.split("://")[0]
        addresses = [_url(address, scheme) for address in others]
        old = [node for node in members if _WITHOUT_CLUSTER_HEADER.match(node.get("version") or "")]
        old_nodes = frozenset(_url(node["apiAddress"], scheme) for node in old if node.get("apiAddress"))
        # A node without a leader, or a new leader, may not know every node yet.
        is_partial = not status.get("leader") or not members or not all(advertised)
        if is_same_cluster and is_partial:
            ids |= self._ids
            old_nodes |= self._old_nodes.difference(addresses)
            addresses += self.discovered
        self._ids = ids
        self._cluster_id = status.get("clusterId") or (self._cluster_id if is_same_cluster else None)
        self._old_nodes = old_nodes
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
                # A probe has up to two requests.
                if found := answers.get(timeout=2 * _PROBE_SECONDS):
                    return found
        return None

    def _probe(self, node: str, answers: queue.SimpleQueue[str | None]) -> None:
        try:
            is_usable = self._may_get_token(node) and self.learn(node, self._fetch_status(node))
        except (*_TRANSPORT_ERRORS, Refused, AttributeError, LookupError, TypeError, ValueError):
            # Nothing listens there, or something other than a node does.
            is_usable = False
        answers.put(node if is_usable else None)

    def _fetch_status(self, node: str) -> Any:
        with self.http.open("GET", f"{node}/status", {"Accept": "application/json"}, None, _PROBE_SECONDS) as response:
            return json.load(response)

    def _may_get_token(self, node: str) -> bool:
        if not self.http.has_token or node.startswith("https:") or node in self.given:
            return True
        headers = self.http.ask_anonymously(f"{node}/livez", _PROBE_SECONDS)
        named: str | None = headers.get("Jobnode-Cluster")
        if not named or not self._cluster_id:
            return node in self._old_nodes and "Jobnode-Node" in headers
        if named != self._cluster_id:
            self._warn_of_foreign(node)
        return named == self._cluster_id

    def _warn_of_foreign(self, node: str) -> None:
        if node not in self._foreign:
            self._foreign |= {node}
            _warn(f"{node} belongs to another cluster, so it is not used.")


def _start_probe(probe: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=probe, name="jobnode probe", daemon=True)
    thread.start()
    return thread
