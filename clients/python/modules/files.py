"""Listing the files of a folder."""

from __future__ import annotations

import contextlib
import errno
import os
import re
from collections.abc import Iterator

from .messages import _count, _enumerate, _warn
from .names import _escape, _to_regex, _to_source


def _extension_of(name: bytes) -> bytes:
    match = re.search(rb"\.[^.]+\Z", name)
    return match[0] if match else b""


class _InputFiles:
    """Expands paths as `jobnode enqueue` does. `files` holds each file's path as given, and the one that identifies it.

    `source` names the paths however they are spelled.
    """

    def __init__(self, paths: list[bytes], exclude: list[bytes]) -> None:
        self.files: list[tuple[bytes, bytes]] = []
        self.errors: list[OSError] = []
        self._links: list[bytes] = []
        self._excludes = {pattern: _to_regex(pattern) for pattern in map(os.fsdecode, exclude)}
        self._used_excludes: set[str] = set()
        self._outputs: list[os.stat_result] = []
        for descriptor in 1, 2:
            with contextlib.suppress(OSError):
                self._outputs.append(os.fstat(descriptor))
        self._roots = roots = list(map(self._add, paths))
        self.source = _to_source(len(roots) > 1 and self._find_wildcard(paths) or roots)
        if links := [_escape(link) for link in sorted(self._links)]:
            _warn(f"skipped {_count(len(links), 'symbolic link')}: {_enumerate(links)}.")
        if unused := [pattern for pattern in self._excludes if pattern not in self._used_excludes]:
            _warn(f"exclude matches nothing: {_enumerate(unused)}.")

    def find_other_matches(self) -> str:
        """The cluster counts one file as its wildcards. Returns the preference that says which of them match other entries."""
        if len(self._roots) != 1 or len(self.files) != 1:
            return ""
        directory, name = os.path.split(self._roots[0])
        extension, preference = _extension_of(name), ""
        try:
            with os.scandir(directory) as entries:
                for entry in entries:
                    if entry.name == name or entry.name.startswith(b".") or self._is_output(entry):
                        continue
                    if entry.name.endswith(extension):
                        return "others-with-extension"
                    preference = "others-in-directory"
        except OSError:
            # No wildcard could have been expanded there.
            return "others-with-extension"
        return preference

    def _add(self, given: bytes) -> bytes:
        """Adds a file or a directory, and returns the path that stands for it in the source."""
        if os.path.isdir(given):
            root = os.path.realpath(given)
            prefix, real = os.path.join(given, b""), os.path.join(root, b"")
            if not self._is_excluded(given):
                self.files += [(file, real + file[len(prefix):]) for file in sorted(self._walk(prefix))]
            return root
        directory, name = os.path.split(given)
        root = os.path.join(os.path.realpath(directory), name)
        if not self._is_excluded(given):
            self.files.append((given, root))
        # The real path of a pipe, such as /dev/fd/3, differs from process to process.
        return root if os.path.isfile(given) or not os.path.exists(given) else given

    def _find_wildcard(self, paths: list[bytes]) -> list[bytes]:
        """Returns [DIRECTORY/*] or [DIRECTORY/*.EXTENSION] if the paths are exactly what that matches now."""
        name, given = os.path.basename(paths[0]), set(paths)
        prefix = paths[0].removesuffix(name)
        with contextlib.suppress(OSError), os.scandir(prefix + b".") as entries:
            listed = [prefix + entry.name for entry in entries
                      if not entry.name.startswith(b".") and (prefix + entry.name in given or not self._is_output(entry))]
            for suffix in b"", _extension_of(name):
                if given == {path for path in listed if path.endswith(suffix)}:
                    return [os.path.join(os.path.realpath(prefix), b"*" + suffix)]
        return []

    def _is_excluded(self, raw: bytes) -> bool:
        if not self._excludes:
            return False
        path = _escape(raw).rstrip("/")
        name = os.path.basename(path)
        has_name = name not in (".", "..")
        matching = [pattern for pattern, regex in self._excludes.items()
                    if (regex.fullmatch(path) if "/" in regex.pattern else has_name and regex.fullmatch(name))]
        self._used_excludes.update(matching)
        return bool(matching)

    def _walk(self, root: bytes) -> Iterator[bytes]:
        directories = [root]
        while directories:
            try:
                with os.scandir(directories.pop()) as entries:
                    for entry in entries:
                        if self._is_excluded(entry.path):
                            continue
                        if entry.is_symlink():
                            self._links.append(entry.path)
                        elif entry.is_dir():
                            directories.append(entry.path)
                        elif not entry.is_file():
                            self.errors.append(OSError(errno.EINVAL, "Not a regular file", os.fsdecode(entry.path)))
                        elif self._is_output(entry):
                            _warn(f"skipped {_escape(entry.path)}, which is this program's output.")
                        else:
                            yield entry.path
            except OSError as error:
                self.errors.append(OSError(error.errno, error.strerror, os.fsdecode(error.filename or root)))

    def _is_output(self, entry: os.DirEntry[bytes]) -> bool:
        return any(entry.inode() == output.st_ino and os.path.samestat(entry.stat(), output) for output in self._outputs)
