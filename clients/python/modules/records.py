"""What this machine remembers about its own nodes."""

from __future__ import annotations

import contextlib
import glob
import hashlib
import os
import re
import stat
import sys
from dataclasses import dataclass
from pathlib import Path

from .environment import _read_certificates, _read_if_present, _variable

_MACHINE_RECORDS = "/var/lib/jobnode-state"


@dataclass(frozen=True)
class _MachineRecord:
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


def _read_records() -> list[_MachineRecord]:
    """Returns this machine's records that no other user can have planted, the oldest first."""
    found: list[tuple[float, _MachineRecord]] = []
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


def _read_record(path: str, port: int) -> _MachineRecord | None:
    """Returns None for the record of another machine that shares this home."""
    head, _, directory = _read_if_present(path).partition("\ndata-dir ")
    fields = dict(line.partition(" ")[::2] for line in head.split("\n"))
    if not directory.endswith("\n") or not os.path.isabs(directory) or "\0" in directory:
        return _MachineRecord(port)
    if not path.startswith(f"{_MACHINE_RECORDS}/") and fields.get("machine") != _machine_id():
        return None
    return _MachineRecord(port, fields.get("listen", ""), fields.get("cluster", ""), directory[:-1], fields.get("mount", ""))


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
