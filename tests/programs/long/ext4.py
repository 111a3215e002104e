#!/usr/bin/env python3
"""Records what a power loss leaves of seeded sequences of file operations on real ext4.

Each sequence runs on a new image, in a private mount namespace. A copy of the image, taken while
the sequence's files are still open, stands for the disk after the power loss. Needs root.

Each line of `recorded.txt` has a sequence, " => " and the state of the mounted copy. `blocks.txt`
has the output of `blocks.c`.
"""

import argparse
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

SOURCES = Path(__file__).resolve().parent.parent / "tests/programs"
PAGE = 4096
MAX_SIZE = 4 * PAGE
SLOTS = 4
OPEN_MODES = ["plain"] * 6 + ["trunc"] * 3 + ["append", "sync", "dsync", "direct"]
# The relative frequencies of the operations. Each sequence disables a random part of them, so
# that the others interact more often.
WEIGHTS = {
    "open": 6, "tmpfile": 2, "close": 4, "dup": 1, "linkat": 5, "append": 10, "write": 8,
    "store": 3, "msync": 2, "truncate": 4, "allocate": 3, "reserve": 1, "punch": 2, "zero": 1,
    "chmod": 1, "fsync": 3, "fdatasync": 4, "start-range": 1, "write-range": 2, "mkdir": 2,
    "rmdir": 1, "unlink": 2, "link": 2, "rename": 8, "exchange": 1, "fsync-dir": 3,
    "fdatasync-dir": 1, "pause": 1,
}  # fmt: skip
SYNCS = ["fsync", "fdatasync", "fsync-dir", "msync"]


@dataclass(eq=False)
class File:
    size: int = 0
    is_unnamed: bool = False


@dataclass
class Generator:
    """Generates operations, and tracks enough state to generate only those that succeed."""

    rng: random.Random
    operations: list[str] = field(default_factory=list)
    # A directory has no File.
    paths: dict[str, File | None] = field(default_factory=dict)
    slots: dict[int, tuple[File, str]] = field(default_factory=dict)

    def emit(self, *words: object) -> None:
        self.operations.append(" ".join(map(str, words)))

    def directories(self) -> list[str]:
        return [path for path, file in self.paths.items() if file is None]

    def any_path(self, names: str) -> str:
        parent = self.rng.choice(["", ""] + [f"{path}/" for path in self.directories()])
        return parent + self.rng.choice(names)

    def position(self) -> int:
        pages = self.rng.randrange(3) * PAGE
        return pages + self.rng.choice([0, 0, self.rng.randrange(PAGE)])

    def length(self) -> int:
        return self.rng.choice([self.rng.randint(1, 200), self.rng.randint(1, 6000), PAGE])

    def add(self, name: str) -> None:
        """Adds an operation of this kind, unless the drawn arguments would make it fail."""
        if name in ("open", "tmpfile"):
            self.open(name)
        elif name in ("mkdir", "rmdir", "fsync-dir", "fdatasync-dir"):
            self.change_directory(name)
        elif name in ("unlink", "link", "rename", "exchange"):
            self.change_name(name)
        elif name == "pause":
            self.emit(name)
        elif self.slots:
            self.use_slot(name, self.rng.choice(list(self.slots)))

    def open(self, name: str) -> None:
        slot = self.rng.randrange(SLOTS)
        if slot in self.slots:
            self.emit("close", slot)
        if name == "tmpfile":
            self.slots[slot] = (File(is_unnamed=True), "plain")
            self.emit(name, slot)
            return
        path, mode = self.any_path("abc"), self.rng.choice(OPEN_MODES)
        file = self.paths[path] = self.paths.get(path) or File()
        if mode == "trunc":
            file.size = 0
        self.slots[slot] = (file, mode)
        self.emit(name, slot, path, mode)

    def change_directory(self, name: str) -> None:
        path = self.any_path("de")
        is_empty = not any(other.startswith(f"{path}/") for other in self.paths)
        if name == "mkdir" and path not in self.paths:
            self.paths[path] = None
            self.emit(name, path)
        elif name == "rmdir" and path in self.paths and is_empty:
            del self.paths[path]
            self.emit(name, path)
        elif name.endswith("-dir"):
            self.emit(name, self.rng.choice([".", *self.directories()]))

    def change_name(self, name: str) -> None:
        if not self.paths:
            return
        source = self.rng.choice(list(self.paths))
        file = self.paths[source]
        if file is None:
            if name == "rename":
                self.move_directory(source)
            return
        target = self.any_path("abc")
        other = self.paths.get(target)
        if name == "unlink":
            del self.paths[source]
            self.emit(name, source)
            return
        if other is file or (name == "link" and other) or (name == "exchange" and not other):
            return
        self.paths[target] = file
        if name == "rename":
            del self.paths[source]
        elif name == "exchange":
            self.paths[source] = other
        self.emit(name, source, target)

    def move_directory(self, source: str) -> None:
        target = self.any_path("de")
        inside = [path for path in self.paths if path.startswith(f"{target}/")]
        if inside or f"{target}/".startswith(f"{source}/"):
            return
        for path in [path for path in self.paths if f"{path}/".startswith(f"{source}/")]:
            self.paths[target + path.removeprefix(source)] = self.paths.pop(path)
        self.emit("rename", source, target)

    def use_slot(self, name: str, slot: int) -> None:
        file, _ = self.slots[slot]
        if name == "close":
            del self.slots[slot]
            self.emit(name, slot)
        elif name in ("dup", "fsync", "fdatasync"):
            self.emit(name, slot)
        elif name == "chmod":
            self.emit(name, slot, self.rng.choice(["600", "640", "664"]))
        elif name == "truncate":
            file.size = self.rng.choice([0, file.size, self.position(), self.position()])
            self.emit(name, slot, file.size)
        elif name == "linkat":
            path = self.any_path("abc")
            if file.is_unnamed and path not in self.paths:
                self.paths[path], file.is_unnamed = file, False
                self.emit(name, slot, path)
        else:
            self.use_range(name, slot)

    def use_range(self, name: str, slot: int) -> None:
        file, mode = self.slots[slot]
        offset, length = self.position(), self.length()
        if name in ("append", "write"):
            if name == "append" or mode == "append":
                offset = file.size
            if mode == "direct":
                offset, length = offset // 512 * 512, (length + 511) // 512 * 512
            name = "write"
        elif name in ("store", "msync"):
            offset = offset if offset < file.size else 0
            length = min(length, file.size - offset)
        elif name.endswith("-range") and self.rng.random() < 0.5:
            offset, length = 0, MAX_SIZE
        if length == 0 or offset + length > MAX_SIZE:
            return
        if name in ("write", "allocate", "zero"):
            file.size = max(file.size, offset + length)
        # Each write has a byte of its own, which shows in the state which writes have survived.
        byte = [len(self.operations) + 1] if name in ("write", "store") else []
        self.emit(name, slot, offset, length, *byte)


def generate(seed: int) -> str:
    """Returns a sequence: files that are made durable, then changes, and often a last sync."""
    rng = random.Random(seed)
    generator = Generator(rng)
    for _ in range(rng.randint(1, 3)):
        for name in (rng.choice(["mkdir", "open"]), "open", "append"):
            generator.add(name)
    generator.emit("syncfs")
    names = [name for name in WEIGHTS if name == "append" or rng.random() < 0.6]
    count = len(generator.operations) + rng.randint(2, 14)
    for name in rng.choices(names, [WEIGHTS[name] for name in names], k=100):
        if len(generator.operations) < count:
            generator.add(name)
    if rng.random() < 0.6:
        generator.add(rng.choice(SYNCS))
    return ";".join(generator.operations)


def run(*words: str | Path) -> None:
    subprocess.run(words, check=True)


@contextmanager
def mounted(image: str) -> Iterator[None]:
    # Without the periodic commit, a slow host cannot change the journal during the copy.
    run("mount", "-o", "loop,commit=600", image, "disk")
    try:
        yield
    finally:
        run("umount", "disk")


def record(program: Path, sequence: str) -> str:
    run("cp", "--sparse=always", "empty", "before")
    command = [str(program), "run", sequence]
    with mounted("before"), subprocess.Popen(command, cwd="disk", stdout=subprocess.PIPE) as child:
        try:
            if not child.stdout or child.stdout.readline() != b"done\n":
                sys.exit(f"this sequence failed: {sequence}")
            # The copy is not atomic, so writeback that has begun must end first.
            time.sleep(0.02)
            run("cp", "--sparse=always", "before", "after")
        finally:
            child.kill()
    with mounted("after"):
        return subprocess.check_output([program, "print"], cwd="disk", text=True).strip()


def compile_program(name: str) -> Path:
    run("cc", "-w", "-pthread", "-o", name, SOURCES / f"{name}.c")
    return Path(name).resolve()


def record_all(seeds: range, out: Path) -> None:
    os.mkdir("disk")
    run("truncate", "-s", "32M", "empty")
    run("mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", "empty")
    run("cp", "--sparse=always", "empty", "before")
    with mounted("before"), open(out / "blocks.txt", "w") as file:
        subprocess.run([compile_program("blocks")], cwd="disk", stdout=file, check=True)
    program = compile_program("file_operations")
    with open(out / "recorded.txt", "w") as file:
        for sequence in map(generate, seeds):
            print(sequence, "=>", record(program, sequence), file=file)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("count", type=int, help="the number of sequences")
    parser.add_argument("out", type=Path, help="the directory for the recordings")
    parser.add_argument("--first", type=int, default=0, help="the seed of the first sequence")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if not arguments.inside:
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv, "--inside"])
    out = arguments.out.resolve()
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        run("mount", "-t", "tmpfs", "tmpfs", scratch)
        try:
            os.chdir(scratch)
            record_all(range(arguments.first, arguments.first + arguments.count), out)
        finally:
            os.chdir("/")
            run("umount", scratch)


if __name__ == "__main__":
    main()
