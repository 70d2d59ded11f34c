"""Escaping and shortening the names of jobs."""

from __future__ import annotations

import hashlib
import itertools
import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Union

from .messages import _warn
from .public import Data

_AnyPath = Union[str, bytes, os.PathLike[str]]

_MAX_NAME_BYTES = 255
_SHORTENED = "␛…"

# Control characters, bytes that are not UTF-8 (as surrogates), and the escape character itself.
_NEEDS_ESCAPE = re.compile(r"[\x00-\x1f\x7f-\x9f\udc80-\udcff␛]")


def _short_hash(text: str) -> str:
    return hashlib.sha512(text.encode()).hexdigest()[24:32]


def _name_of(data: Data) -> bytes:
    return os.fsencode(Path(data).name) if isinstance(data, os.PathLike) else b""


def _escape(name: str | bytes) -> str:
    """Replaces each byte that a name cannot hold with ␛ and two hexadecimal digits. `Result.sum_line` reverses this."""
    def escape(text: str) -> str:
        return "".join(f"␛{byte:02X}" for byte in text.encode(errors="surrogateescape"))

    text = name.decode(errors="surrogateescape") if isinstance(name, bytes) else name
    if text.isprintable() and not text.isspace() and "␛" not in text:
        return text
    return escape(text) if re.fullmatch(r"[^\S\x1c-\x1f]+", text) else _NEEDS_ESCAPE.sub(lambda found: escape(found[0]), text)


def _shorten(escaped: str) -> str:
    """Cuts off the start of a name that is too long, but not within a character or an escape, and marks the cut."""
    if len(escaped.encode()) <= _MAX_NAME_BYTES:
        return escaped
    units, room = re.findall("␛..|.", escaped), _MAX_NAME_BYTES - len(_SHORTENED.encode())
    sizes = itertools.accumulate(len(unit.encode()) for unit in reversed(units))
    return _SHORTENED + "".join(units[-sum(size <= room for size in sizes):])


def _to_name(name: str | bytes) -> str:
    escaped = _escape(name)
    if (stored := _shorten(escaped)) != escaped:
        _warn(f"a name has more than {_MAX_NAME_BYTES} bytes, so only its end is stored: {escaped}")
    return stored


def _to_paths(paths: _AnyPath | Iterable[_AnyPath]) -> list[bytes]:
    return list(map(os.fsencode, [paths] if isinstance(paths, (str, bytes, os.PathLike)) else paths))


def _to_regex(pattern: str) -> re.Pattern[str]:
    """Unlike in fnmatch, brackets are not special."""
    return re.compile("".join({"*": ".*", "?": "."}.get(each, re.escape(each)) for each in pattern.rstrip("/")))


def _to_source(roots: list[bytes]) -> str:
    """Describes what is being sent. `jobnode enqueue` uses the same text, so either can finish or supersede the other's run."""
    paths = sorted(map(_escape, roots), key=lambda path: path.encode("utf-16-be"))
    text = "\0".join(paths)
    if len(paths) < 2 and _shorten(text) == text:
        return text
    return _shorten(f"{paths[0]}{f' and {len(paths) - 1} more' if len(paths) > 1 else ''} ({_short_hash(text)})")
