"""Whether an address without a scheme means HTTP or HTTPS."""

from __future__ import annotations

import http.server
import socket
import tempfile
import threading
import urllib.error
from typing import Any

import jobnode
from fake_node import NodeTest


class SchemeTest(NodeTest):
    def setUp(self) -> None:
        super().setUp()
        self.variables: dict[str, str] = {}
        self.patch("os.environ", self.variables)

    def schemes(self, nodes: str, token: str | None) -> set[str]:
        return {url.split(":")[0] for url in jobnode.Cluster(nodes, token=token)._connection._nodes.given}

    def test_a_token_implies_https_except_on_loopback(self) -> None:
        self.assertEqual(self.schemes("a 10.0.0.1:1 [::2]:1 127.0.0.1.a localhost.a a/localhost", "secret"), {"https"})
        self.assertEqual(self.schemes("LocalHost 127.9.9.9:1 [::1]:1 ::1 localhost/prefix http://a", "secret"), {"http"})
        self.assertEqual(self.schemes("a 10.0.0.1:1", None), {"http"})

    def test_a_token_from_a_variable_or_a_file_counts_unless_it_is_overridden(self) -> None:
        with tempfile.NamedTemporaryFile("w", buffering=1) as file:
            file.write("secret\n")
            for name, value in ("JOBNODE_TOKEN", "secret"), ("JOBNODE_TOKEN_FILE", file.name):
                self.variables.clear()
                self.variables[name] = value
                self.assertEqual((self.schemes("a", None), self.schemes("a", "")), ({"https"}, {"http"}))

    def test_a_node_that_was_given_for_https_is_not_learned_for_http(self) -> None:
        nodes = jobnode.Cluster("127.0.0.1, b", token="secret")._connection._nodes
        members = [{"id": host, "apiAddress": f"{host}:5000"} for host in ("127.0.0.1", "b", "c")]
        nodes.learn("http://127.0.0.1:5000", {"leader": "b:5000", "nodes": members})
        self.assertEqual(nodes.discovered, ["http://c:5000"])

    def test_the_error_for_a_node_without_tls_says_to_write_http(self) -> None:
        class Plain(http.server.BaseHTTPRequestHandler):
            def handle(self) -> None:
                self.request.recv(65536)
                self.request.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

        resolve = socket.getaddrinfo

        def to_loopback(host: str, *more: Any, **options: Any) -> Any:
            return resolve("127.0.0.1", *more, **options)

        self.patch("socket.getaddrinfo", to_loopback)
        with http.server.HTTPServer(("127.0.0.1", 0), Plain) as server:
            threading.Thread(target=server.handle_request, daemon=True).start()
            with self.assertRaisesRegex(urllib.error.URLError, "use http://"):
                jobnode.Cluster(f"node.test:{server.server_port}", token="secret", retry_timeout=0).status()
