"""Reading an input, and only once if it cannot be rewound."""

from __future__ import annotations

import collections
import contextlib
import io
import itertools
import os
import re
import stat
import tempfile
import weakref
from collections.abc import Iterator
from dataclasses import dataclass
from typing import IO, Any

from .public import Data

# Up to this size, a job is read into memory. Idempotency keys depend on this limit: see _JobKeys.
_SMALL_BYTES = 1 << 20


def _read_small(path: bytes) -> bytes | None:
    """Returns a small regular file's content, which costs less than reading it as a buffered stream."""
    status = os.stat(path)
    if not stat.S_ISREG(status.st_mode) or status.st_size > _SMALL_BYTES:
        return None
    with io.FileIO(path) as file:
        content = file.readall()
    return content if len(content) <= _SMALL_BYTES else None


def _is_rereadable(data: Data) -> bool:
    return isinstance(data, (bytes, str)) or (isinstance(data, os.PathLike) and os.path.isfile(data))


@dataclass
class _Read:
    """The library's last read of a stream or an iterator. The positions are None if it has none."""

    start: int | None
    end: int | None = None
    is_whole: bool = False
    has_failed: bool = False


class _Reads:
    """Remembers what the library has read, so that a repeated call does not take the rest of an input for all of it."""

    def __init__(self) -> None:
        self._by_id: dict[int, tuple[object, _Read]] = {}
        # The latest inputs that allow no weak reference, such as a list's iterator. Keeping them keeps their IDs unique.
        self._kept: collections.deque[object] = collections.deque()
        # The device and inode of each pipe that was opened by its path, and had data.
        self.pipes: set[tuple[int, int]] = set()

    def find(self, source: object) -> _Read | None:
        """Returns the last read, unless the source has been moved since."""
        _, read = self._by_id.get(id(source), (None, None))
        return read if read and read.end == _position_of(source) else None

    def begin(self, source: object, start: int | None, reads: contextlib.ExitStack) -> _Read:
        """Records a read that ends when `reads` is closed."""
        read, identity, forget = _Read(start), id(source), self._by_id.pop
        try:
            self._by_id[identity] = weakref.ref(source, lambda _: forget(identity, None)), read
        except TypeError:
            self._by_id[identity] = source, read
            self._kept.append(source)
            if len(self._kept) > 1000:
                forget(id(self._kept.popleft()), None)

        def end(error_type: object, *_: object) -> None:
            read.end, read.has_failed = _position_of(source), error_type is not None

        reads.push(end)
        return read

    def forget(self, source: object) -> None:
        self._by_id.pop(id(source), None)


_reads = _Reads()

_ALREADY_READ = "This stream or iterator was read by an earlier call, and cannot be rewound: open or create it again."


def _position_of(source: Any) -> int | None:
    try:
        return int(getattr(source, "buffer", source).tell())
    except (AttributeError, OSError, ValueError):
        return None


def _read_once(source: object, items: Iterator[Any], reads: contextlib.ExitStack) -> Iterator[Any]:
    """Returns the `items` of a source that cannot be rewound. Refuses one that an earlier call has begun or exhausted."""
    first: list[Any] = []
    if earlier := _reads.find(source):
        # An object may start over by itself.
        first = list(itertools.islice(items, 1)) if earlier.is_whole else []
        if not first:
            raise ValueError(_ALREADY_READ)

    def track() -> Iterator[Any]:
        read, is_empty = _reads.begin(source, None, reads), True
        for item in itertools.chain(first, items):
            is_empty = False
            yield item
        read.is_whole = True
        if is_empty:
            _reads.forget(source)

    return track()


def _claim(data: Any, reads: contextlib.ExitStack) -> Any:
    """Returns a job's data for `_stream`. A stream that stands where an earlier call has left it is rewound or refused."""
    # For a text-mode file, use the underlying binary stream.
    stream = getattr(data, "buffer", data)
    if not hasattr(stream, "read"):
        return _read_once(data, data, reads) if isinstance(data, Iterator) else data
    if not _is_seekable(stream):
        return _read_once(stream, iter(lambda: stream.read(1 << 16), b""), reads)
    if stream is not data:
        # Writes what the text layer has buffered, and gives back what it has read ahead.
        with contextlib.suppress(AttributeError, OSError):
            data.seek(data.tell())
    earlier, start = _reads.find(stream), stream.tell()
    is_at_end = start > 0 and not stream.read(1)
    # What was appended after a call that has succeeded is new data.
    if earlier and earlier.start is not None and (is_at_end or earlier.has_failed):
        start = earlier.start
    elif is_at_end:
        raise ValueError("This stream stands at its end, so the job would have no data: rewind it with seek(0).")
    stream.seek(start)
    _reads.begin(stream, start, reads)
    return data


def _is_seekable(stream: Any) -> bool:
    try:
        stream.seek(stream.tell())
    except (AttributeError, OSError):
        return False
    return True


def _view_of(data: Any) -> memoryview:
    """Refuses a buffer of objects, such as a NumPy array of them, whose bytes are pointers."""
    view = memoryview(data)
    # In a format, the names of fields stand between colons.
    if "O" in view.format and "O" in re.sub(":[^:]*:", "", view.format):
        raise TypeError("The data of a job cannot be an array of Python objects: convert it to text or bytes.")
    return view


def _stream(data: Any, files: contextlib.ExitStack) -> IO[bytes]:
    """Returns a seekable stream, so that retries can resend it. Pipes and generators are first spooled to a temporary file."""
    is_path = isinstance(data, os.PathLike)
    if is_path:
        data = files.enter_context(open(data, "rb"))
    if isinstance(data, io.StringIO):
        data = data.read()
    if isinstance(data, str):
        data = data.encode()
    stream: IO[bytes] = getattr(data, "buffer", data)
    if not hasattr(stream, "read") and not isinstance(stream, Iterator):
        return io.BytesIO(data if isinstance(data, bytes) else _view_of(data))
    if _is_seekable(stream):
        return stream
    spool = files.enter_context(tempfile.TemporaryFile())
    spool.writelines(iter(lambda: stream.read(1 << 16), b"") if hasattr(stream, "read") else map(_view_of, stream))
    if is_path:
        status = os.fstat(stream.fileno())
        if spool.tell() > 0:
            _reads.pipes.add((status.st_dev, status.st_ino))
        elif (status.st_dev, status.st_ino) in _reads.pipes:
            raise ValueError(_ALREADY_READ)
    spool.seek(0)
    return spool
