"""Warnings, and the words for them."""

from __future__ import annotations

import logging
import re

_log = logging.getLogger("jobnode")

# Control characters, line separators and Unicode's Bidi_Control characters.
_UNPRINTABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def _enumerate(names: list[str]) -> str:
    return ", ".join(names[:10]) + (f" and {len(names) - 10} more" if len(names) > 10 else "")


def _printable(text: str) -> str:
    """Keeps a message that quotes names from moving the cursor, or reordering a line of a log."""
    return _UNPRINTABLE.sub("\ufffd", text)


def _warn(message: str) -> None:
    _log.warning("jobnode: %s", _printable(message))
