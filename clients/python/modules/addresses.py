"""Parsing the addresses of nodes."""

from __future__ import annotations

import ipaddress
import re
import urllib.parse
from collections.abc import Iterable

_DEFAULT_NODE = "127.0.0.1:5000"

# A user or password, in an address without its scheme. A password may contain a slash, unless it looks like a port.
_CREDENTIALS = re.compile(r"(?:[^/]*|[^/\[]*:(?!\d+/).*)@")

# host[:port][/path]
_ADDRESS = re.compile(
    r"(\[.+]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(/.*)?", re.IGNORECASE)


def _split_addresses(node: str | Iterable[str]) -> list[str]:
    names = [name for name in re.split(r"[\s,\ufeff]+", node if isinstance(node, str) else " ".join(node)) if name]
    # Before any other check, whose error would quote a part of the password.
    if any(_CREDENTIALS.match(re.sub(r"^\w+://", "", name)) for name in names):
        raise ValueError("A node's address cannot have a user or password: remove them, and pass a token.")
    if not names:
        raise ValueError("The node address is empty: specify one, such as 127.0.0.1:5000.")
    return names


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


def _given_url(name: str, has_ca: bool, has_token: bool) -> str:
    """An address without a scheme means HTTPS if there is a CA, or if a token would otherwise cross the network unencrypted."""
    return _url(name, "https" if has_ca or (has_token and not _is_loopback(name)) else "http")


def _is_loopback(name: str) -> bool:
    host = _origin_of(_url(name, "https"))[1] or ""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _are_https(names: list[str]) -> bool:
    return all(_origin_of(_url(name, "https"))[0] == "https" for name in names)


def _port_of(name: str) -> int:
    return _origin_of(_url(name, "https"))[2]


def _origin_of(url: str) -> tuple[str, str | None, int]:
    parts = urllib.parse.urlsplit(url)
    return parts.scheme, parts.hostname, parts.port or (443 if parts.scheme == "https" else 80)
