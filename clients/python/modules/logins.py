"""Finding a saved login."""

from __future__ import annotations

import contextlib
import functools
import glob
import os
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from .addresses import _DEFAULT_NODE, _are_https, _port_of, _url
from .environment import _read_ca, _read_certificates, _read_if_present, _read_text, _variable
from .messages import _warn
from .probes import _common_name_of, _fetch_certificate, _is_default_open, _is_live
from .records import _MachineRecord, _read_records, _trusted_users

# A login's addresses are tried in turn, and may be private to the cluster's network.
_MAX_SAVED_NODES = 8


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
    def _records(self) -> list[_MachineRecord]:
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

    def _choose_records(self) -> list[_MachineRecord]:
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

    def _warn_of_stopped_node(self, record: _MachineRecord) -> None:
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
