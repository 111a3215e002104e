"""Installs the systems with planted bugs: their Compose projects, and images of host programs."""

import hashlib
import json
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from build import run
from catalogue import HERE

SOURCE = HERE / "planted"
POSTGRES_UID = 999
POSTGRES_DATA = "var/lib/postgresql/data"
POSTGRES_SETTINGS = """\
listen_addresses = '*'
shared_buffers = 8MB
max_files_per_process = 100
recovery_init_sync_method = syncfs
jit = off
# These release the locks and connections of a client that has vanished.
idle_in_transaction_session_timeout = 10s
tcp_keepalives_idle = 60
"""
# The templates are two thirds of the files in the volume, and slow down each run.
DROP_TEMPLATES = b"""\
update pg_database set datistemplate = false
drop database template0
drop database template1
"""
COMMON_FILES = {
    "etc/passwd": f"root:x:0:0::/:\npostgres:x:{POSTGRES_UID}:{POSTGRES_UID}::/:\n",
    "etc/group": f"root:x:0:\npostgres:x:{POSTGRES_UID}:\n",
    "etc/nsswitch.conf": "hosts: files dns\n",
}


def find_program(name: str, package: str) -> Path:
    postgres_directories = sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    directories = [*map(str, postgres_directories), *os.get_exec_path(), "/usr/sbin"]
    path = shutil.which(name, path=os.pathsep.join(directories))
    if path is None:
        raise SystemExit(f"`{name}` is missing: install the Debian package {package}")
    return Path(path)


def copy_program(program: Path, root: Path) -> None:
    """Copies a program and its shared libraries to the same paths below `root`."""
    # ldd fails for a static program, which needs no libraries.
    listing = subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout
    for path in [program, *map(Path, re.findall(r"(/\S+) \(0x", listing))]:
        copy = root / path.relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, copy)


def add_postgres(postgres: Path, root: Path) -> None:
    """Adds the server and an initialised data directory, so that no boot runs initdb."""
    copy_program(postgres, root)
    # squall reads the tables with psql.
    copy_program(postgres.with_name("psql"), root)
    prefix = postgres.parent.parent
    (root / prefix.relative_to("/") / "lib").mkdir(exist_ok=True)
    timezones = Path("/usr/share/postgresql", prefix.name, "timezonesets")
    shutil.copytree(timezones, root / timezones.relative_to("/"))
    sockets = root / "var/run/postgresql"
    sockets.mkdir(parents=True)
    sockets.chmod(0o1777)

    data = root / POSTGRES_DATA
    options = ["--username=postgres", "--auth=trust", "--no-locale", "--encoding=UTF8"]
    options += ["--wal-segsize=1", "--no-sync", "--pgdata=data"]
    # initdb refuses to run as root.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory() as scratch:
        if user is not None:
            shutil.chown(scratch, user)
        execute = partial(subprocess.run, cwd=scratch, user=user, stdout=subprocess.DEVNULL)
        execute([postgres.with_name("initdb"), *options], check=True)
        single_user = [str(postgres), "--single", "-F", "-Ddata", "--log_checkpoints=0", "postgres"]
        execute(single_user, input=DROP_TEMPLATES, check=True)
        shutil.copytree(Path(scratch, "data"), data)
    (data / "postgresql.conf").write_text(POSTGRES_SETTINGS)
    (data / "pg_hba.conf").write_text("local all all trust\nhost all all all trust\n")


def add_planted(root: Path) -> None:
    run(SOURCE, "go", "build", "-trimpath", "-buildvcs=false", "-o", root / "bin/planted", ".")


def normalise_entry(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    owner = POSTGRES_UID if Path(entry.name).is_relative_to(POSTGRES_DATA) else 0
    entry.uid = entry.gid = owner
    entry.uname = entry.gname = ""
    entry.mtime = 0
    return entry


def hash_files(paths: list[Path]) -> str:
    digest = hashlib.sha256()
    for path in paths:
        digest.update(path.read_bytes())
    return digest.hexdigest()


def write_archive(archive: Path, root: Path, search_path: Path) -> None:
    """Packs `root` in the format of `docker save`, with temporary files beside `root`."""
    scratch = root.parent
    with tarfile.open(scratch / "layer.tar", "w") as layer:
        layer.add(root, ".", filter=normalise_entry)
    config = {
        "os": "linux",
        "architecture": run(SOURCE, "go", "env", "GOARCH").strip(),
        "config": {"Env": [f"PATH={search_path}"], "WorkingDir": "/data"},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hash_files([scratch / 'layer.tar'])}"]},
    }
    tag = f"{archive.stem}:planted"
    manifest = [{"Config": "config.json", "RepoTags": [tag], "Layers": ["layer.tar"]}]
    (scratch / "config.json").write_text(json.dumps(config))
    (scratch / "manifest.json").write_text(json.dumps(manifest))
    with tarfile.open(scratch / "image.tar", "w") as image:
        for name in ["manifest.json", "config.json", "layer.tar"]:
            image.add(scratch / name, name, filter=normalise_entry)
    (scratch / "image.tar").replace(archive)


def build_image(
    archive: Path, sources: list[Path], search_path: Path, add_files: Callable[[Path], None]
) -> None:
    """Builds an image, unless it was built from the same sources by the same code."""
    stamp = archive.with_suffix(".sources")
    digest = hash_files([Path(__file__), *sources])
    if archive.exists() and stamp.exists() and stamp.read_text() == digest:
        return
    with tempfile.TemporaryDirectory(dir=archive.parent) as scratch:
        root = Path(scratch, "root")
        for name in ["data", "etc", "tmp"]:
            (root / name).mkdir(parents=True)
        (root / "tmp").chmod(0o1777)
        for name, text in COMMON_FILES.items():
            (root / name).write_text(text)
        add_files(root)
        write_archive(archive, root, search_path)
    stamp.write_text(digest)


def install_planted(cache: Path) -> Path:
    """Builds what is missing or outdated, and returns the directory that has all systems."""
    find_program("go", "golang-go")
    servers = {
        "etcd": find_program("etcd", "etcd-server"),
        "nats": find_program("nats-server", "nats-server"),
        "postgres": find_program("postgres", "postgresql"),
        "redis": find_program("redis-server", "redis-server"),
    }
    directory = cache.resolve() / "planted"
    images = directory / "images"
    images.mkdir(parents=True, exist_ok=True)
    for name, program in servers.items():
        add_server = add_postgres if name == "postgres" else copy_program
        build_image(images / f"{name}.tar", [program], program.parent, partial(add_server, program))
    sources = [SOURCE / "go.mod", SOURCE / "go.sum", *sorted(SOURCE.glob("*.go"))]
    build_image(images / "planted.tar", sources, Path("/bin"), add_planted)
    for compose in SOURCE.glob("*/compose.yaml"):
        shutil.copytree(compose.parent, directory / compose.parent.name, dirs_exist_ok=True)
    return directory
