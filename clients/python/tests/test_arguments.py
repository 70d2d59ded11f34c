"""What counts as data, and as an excluded name."""

from __future__ import annotations

import contextlib
import ctypes
import os
import pathlib
import tempfile
import urllib.parse
from typing import Any

import jobnode
from fake_node import NodeTest


class ArgumentTest(NodeTest):
    def test_what_is_not_data_is_refused_instead_of_being_hashed_as_its_text_or_its_pointers(self) -> None:
        # NumPy's arrays of objects have the same kind of buffer.
        pointers = (ctypes.py_object * 1)(ctypes.py_object("a"))
        mistakes: list[Any] = [
            5, True, None, print, object(), [1], {"a": 1}, urllib.parse.urlsplit("http://a"), iter([1]), iter([["a"]]), pointers,
            iter([pointers]),
        ]
        for data in mistakes:
            with self.subTest(data), self.assertRaises(TypeError):
                self.connect().enqueue(data, 1)
        self.assertEqual(self.node.enqueues, [])

    def test_a_buffer_of_numbers_is_data_whatever_its_fields_are_called(self) -> None:
        class Point(ctypes.Structure):
            _fields_ = [("Offset", ctypes.c_ubyte)]

        with contextlib.ExitStack() as files:
            for data in Point(97), iter([Point(97)]), bytearray(b"a"), memoryview(b"-a")[1:]:
                self.assertEqual(jobnode._stream(data, files).read(), b"a")

    def test_no_pattern_matches_a_dot_or_two_as_a_name(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            pathlib.Path(folder, ".cache").mkdir()
            for name in "photo", ".hidden", ".cache/small":
                pathlib.Path(folder, name).touch()
            for given in ".", "./", ".cache/..":
                found = jobnode._InputFiles([os.fsencode(f"{folder}/{path}") for path in (given, ".cache")], [b".*"])
                self.assertEqual([os.path.basename(path) for path, _ in found.files], [b"photo"])
