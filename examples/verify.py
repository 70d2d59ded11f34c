"""Checks a proof without jobnode, on all cores, and prints the result that it proves.

Usage: python3 examples/verify.py FILE ITERATIONS PROOF
"""

import hashlib
import re
import sys
from multiprocessing import Pool
from typing import NoReturn

FUNCTIONS = {"jobnode-proof 1 sha512": "sha512", "jobnode-proof 1 sha256": "sha256"}
LINE = re.compile(r"([1-9][0-9]{0,18}) ([0-9a-f]{128}|[0-9a-f]{64})")


def reject(line: int, reason: str) -> NoReturn:
    sys.exit(f"WRONG: line {line} of the proof: {reason}")


def read_lines(path: str) -> list[str]:
    """Accepts what editors and shells make of a text: UTF-16, a byte order mark, other line ends and surrounding white space."""
    with open(path, "rb") as file:
        raw = file.read()
    encoding = "utf-16-le" if raw[:1] == b"\xff" or raw[1:2] == b"\0" else "utf-16-be" if raw[:1] in (b"\xfe", b"\0") else "utf-8"
    return [line.strip() for line in raw.decode(encoding, "replace").lstrip("\ufeff").strip().splitlines()]


def read(path: str) -> tuple[str, list[tuple[int, bytes]]]:
    """Returns the proof's function, and its positions and digests."""
    lines = read_lines(path) or [""]
    function = FUNCTIONS.get(lines[0]) or reject(1, "not a proof of SHA-512 or SHA-256, or of another version")
    found: list[tuple[int, bytes]] = []
    for number, line in enumerate(lines[1:], 2):
        parts = LINE.fullmatch(line)
        if not parts:
            reject(number, "not a position and a digest" + (", or cut off" if number == len(lines) else ""))
        if len(parts[2]) != 2 * hashlib.new(function).digest_size:
            reject(number if found else 1, f"the digest is not one of {function}")
        if found and int(parts[1]) <= found[-1][0]:
            reject(number, "the positions must rise")
        found.append((int(parts[1]), bytes.fromhex(parts[2])))
    return function, found


def compute(piece: tuple[str, bytes, int]) -> bytes:
    function, digest, iterations = piece
    new = getattr(hashlib, function)
    for _ in range(iterations):
        digest = new(digest).digest()
    return digest


def main(path: str, iterations: int, proof: str) -> None:
    function, found = read(proof)
    data = hashlib.new(function)
    with open(path, "rb") as file:
        while chunk := file.read(1 << 20):
            data.update(chunk)
    if not found or found[0] != (1, data.digest()):
        reject(2, "this chain does not start with the data")
    if found[-1][0] != iterations:
        reject(len(found) + 1, f"proves {found[-1][0]} iterations, not {iterations}")

    pieces = [(function, digest, end - start) for (start, digest), (end, _) in zip(found, found[1:])]
    with Pool() as cores:
        for number, digest in enumerate(cores.imap(compute, pieces), 1):
            if digest != found[number][1]:
                reject(number + 2, "wrong digest, or the one before it")
            print(f"\r{number} of {len(pieces)} pieces are right", end="", file=sys.stderr)
    print(file=sys.stderr)
    print(found[-1][1].hex())


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(sys.argv[1], int(sys.argv[2]), sys.argv[3])
