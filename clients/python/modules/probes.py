"""Finding out who answers at an address."""

from __future__ import annotations

import contextlib
import http.client
import socket
import ssl

from .addresses import _DEFAULT_NODE, _origin_of, _port_of, _url
from .sockets import _CONNECT_DELAY_SECONDS, _TRANSPORT_ERRORS, _connect, _tls_context

# A probe asks an address for its status, before the client moves there.
_PROBE_SECONDS = 2


def _is_default_open() -> bool:
    with socket.socket() as probe:
        probe.settimeout(_CONNECT_DELAY_SECONDS)
        return probe.connect_ex(("127.0.0.1", _port_of(_DEFAULT_NODE))) == 0


def _trust_anybody() -> ssl.SSLContext:
    """For probes, which send no secret."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _is_live(name: str, over_tls: bool) -> bool:
    _, host, port = _origin_of(_url(name, "https"))
    connection = http.client.HTTPConnection(host or "", port, timeout=_PROBE_SECONDS)
    if over_tls:
        connection = http.client.HTTPSConnection(host or "", port, timeout=_PROBE_SECONDS, context=_trust_anybody())
    with contextlib.suppress(*_TRANSPORT_ERRORS), contextlib.closing(connection):
        connection.request("GET", "/livez")
        return connection.getresponse().status == 200
    return False


def _fetch_certificate(url: str, ca: str | None) -> bytes | None:
    """Returns the certificate at an address, unless a CA is given and has not signed it. No request is sent."""
    _, host, port = _origin_of(url)
    context = _tls_context(ca, checks_name=False) if ca else _trust_anybody()
    try:
        with _connect((host or "", port), _PROBE_SECONDS, None) as plain:
            with context.wrap_socket(plain, server_hostname=host) as secure:
                return secure.getpeercert(binary_form=True)
    except OSError:
        return None


def _common_name_of(certificate: bytes) -> bytes:
    """A node's name outlasts a renewal. In DER, it follows the issuer's, after its OID (2.5.4.3), a tag and a length."""
    parts = certificate.split(b"\x06\x03\x55\x04\x03")
    return parts[2][2:2 + parts[2][1]] if len(parts) > 2 else b""
