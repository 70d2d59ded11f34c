"""What a user would write instead of jobnode. Usage: folder_script.py DIRECTORY ITERATIONS"""
import hashlib
import multiprocessing
import os
import sys


def chain(path: str) -> str:
    with open(path, "rb") as file:
        data = file.read()
    for _ in range(int(sys.argv[2])):
        data = hashlib.sha512(data).digest()
    return f"{data.hex()}  {path}\n"


if __name__ == "__main__":
    with multiprocessing.Pool() as pool:
        sys.stdout.writelines(pool.map(chain, sorted(f"{sys.argv[1]}/{name}" for name in os.listdir(sys.argv[1]))))
