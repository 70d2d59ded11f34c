"""Reading variables, tokens and certificates."""

from __future__ import annotations

import base64
import errno
import os
import re
import ssl
from pathlib import Path

# A value that is quoted, followed by a comment, or both. Docker passes on the lines of an env file verbatim.
_WRAPPED = re.compile(r"""(["'])(.*?)\1(?:\s+#(?:\s.*)?)?|(.+?)\s+#(?:\s.*)?""", re.DOTALL)

# The token of a line, which may be a whole header or a line of the node's token file.
_TOKEN = re.compile(r"""(?:(?:authorization:\s*)?bearer\s+)?["']?([\w.~+/=-]+)["']?(?!\S)""", re.IGNORECASE | re.ASCII)


def _variable(name: str) -> str:
    return _unwrap(os.environ.get(name, ""))


def _unwrap(text: str) -> str:
    text = text.strip("\ufeff \t\r\n")
    wrapped = _WRAPPED.fullmatch(text)
    return wrapped[2] or wrapped[3] or "" if wrapped else text


def _read_text(path: str | os.PathLike[str]) -> str:
    """Reads UTF-8, or the UTF-16 that PowerShell writes."""
    content = Path(path).read_bytes()
    return content.decode("utf-16" if content.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig", "replace")


def _read_if_present(path: str | os.PathLike[str]) -> str:
    """A file that is missing, or hidden from this user, counts as empty."""
    try:
        return _read_text(path)
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return ""


def _read_ca(path: str | os.PathLike[str]) -> str:
    text = _read_text(path).encode("ascii", "ignore").decode()
    # Given no text, ssl would trust the machine's CAs.
    if not text:
        raise ssl.SSLError(errno.EINVAL, f"{path} is not a certificate in PEM format.")
    return text


def _read_certificates(path: Path) -> list[bytes]:
    return [base64.b64decode(text) for text in re.findall("BEGIN CERTIFICATE-----([^-]+)-", _read_if_present(path))]


def _find_token(file: str) -> str | None:
    """Returns the first token in the file, or without one JOBNODE_TOKEN, or None if that is not set."""
    text = _variable("JOBNODE_TOKEN")
    if file:
        text = next((line for line in map(_unwrap, _read_text(file).splitlines()) if line and line[0] not in "#*"), "")
    elif not text:
        return None
    found = _TOKEN.match(text)
    if not found:
        raise ValueError(f"{file or 'JOBNODE_TOKEN'} holds no token: a token has only letters, digits and -._~+/=.")
    return found[1]
