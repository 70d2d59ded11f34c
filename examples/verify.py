"""Checks a proof without jobnode, on all cores, and prints the result that it proves.

Usage: python3 examples/verify.py FILE ITERATIONS PROOF
       python3 examples/verify.py FILE PROOF              for a partial proof, whose count is part of the verdict

The exit code is 0 if the proof is right, 1 if its chain was computed and differs, and 2 if it cannot be checked.
"""

from __future__ import annotations

import hashlib
import io
import re
import sys
from collections.abc import Iterator
from multiprocessing import Pool
from typing import NamedTuple, NoReturn

FUNCTIONS = {"jobnode-proof 1 sha512": "sha512", "jobnode-proof 1 sha256": "sha256"}
LINE = re.compile(r"([1-9][0-9]{0,19}) ([0-9a-f]{128}|[0-9a-f]{64})", re.IGNORECASE)


class Point(NamedTuple):
    line: int
    position: int
    digest: bytes


def reject(line: int, reason: str) -> NoReturn:
    sys.exit(f"WRONG: line {line} of the proof: {reason}")


def give_up(message: str) -> NoReturn:
    print(message, file=sys.stderr)
    sys.exit(2)


def unreadable(line: int, reason: str) -> NoReturn:
    give_up(f"Cannot verify: line {line} of the proof: {reason}. Check the arguments, or download the proof again.")


def read_lines(path: str) -> Iterator[tuple[int, str]]:
    """Reads UTF-8, or the UTF-16 that PowerShell writes, with any line ends and white space."""
    with open(path, "rb") as file:
        raw = file.read()
    encoding = "utf-16" if raw.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig"
    # The wrong file may have millions of lines or words, so they are split on demand.
    text = io.TextIOWrapper(io.BytesIO(raw), encoding, "replace")
    for number, line in enumerate((line for part in text for line in part.splitlines()), 1):
        if "\0" in line:
            give_up(f"Cannot verify: line {number} of the proof has a NUL byte. If it is the right file, save it as UTF-8.")
        if words := line.lstrip("\ufeff").split(maxsplit=3):
            yield number, " ".join(words)


def read(path: str) -> tuple[str, list[Point]]:
    """Returns the proof's function, and its points."""
    lines = read_lines(path)
    header_line, header = next(lines, (1, ""))
    function = FUNCTIONS.get(header) or unreadable(header_line, "not a proof of SHA-512 or SHA-256, or of another version")
    points: list[Point] = []
    for number, line in lines:
        parts = LINE.fullmatch(line)
        if not parts:
            unreadable(number, "not a position and a digest" + (", or cut off" if next(lines, None) is None else ""))
        if len(parts[2]) != 2 * hashlib.new(function).digest_size:
            unreadable(number if points else header_line, f"the digest is not one of {function}")
        if int(parts[1]) <= points[-1].position if points else parts[1] != "1":
            unreadable(number, "the positions must rise from 1")
        points.append(Point(number, int(parts[1]), bytes.fromhex(parts[2])))
    return function, points or unreadable(header_line, "no digests follow")


def compute(piece: tuple[str, bytes, int]) -> bytes:
    function, digest, iterations = piece
    new = getattr(hashlib, function)
    for _ in range(iterations):
        digest = new(digest).digest()
    return digest


def main(path: str, iterations: int | None, proof: str) -> None:
    function, points = read(proof)
    if iterations not in (None, points[-1].position):
        unreadable(points[-1].line, f"proves {points[-1].position} iterations, not {iterations}")
    data = hashlib.new(function)
    with open(path, "rb") as file:
        while chunk := file.read(1 << 20):
            data.update(chunk)
    if points[0].digest != data.digest():
        reject(points[0].line, "this chain does not start with the data")

    pieces = [(function, start.digest, end.position - start.position) for start, end in zip(points, points[1:])]
    with Pool() as cores:
        for number, digest in enumerate(cores.imap(compute, pieces), 1):
            if digest != points[number].digest:
                print(file=sys.stderr)
                reject(points[number].line, "wrong digest, or the one before it")
            print(f"\r{number} of {len(pieces)} pieces are right", end="", file=sys.stderr)
    print(file=sys.stderr)
    if iterations is None:
        print(f"The proof is right, for {points[-1].position} iterations of {function}.", file=sys.stderr)
    print(points[-1].digest.hex())


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        give_up(__doc__)
    count = sys.argv[2] if len(sys.argv) == 4 else None
    if count is not None and not count.isdecimal():
        give_up(f"Cannot verify: write ITERATIONS in plain digits, not as {count}.")
    try:
        main(sys.argv[1], None if count is None else int(count), sys.argv[-1])
    except OSError as error:
        give_up(f"Cannot verify: {error}")
