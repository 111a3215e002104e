"""Installs a web service and its database from package registries, in a directory of the cache.

squall runs in that directory, so nodes see the programs below /squall-project.
"""

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from build import create_conda_prefix, run
from service_catalogue import DIRECTORY, GoModule, NpmPackage, Service


@contextmanager
def staging(destination: Path) -> Iterator[Path]:
    """Yields an empty directory, which becomes `destination` unless the block is interrupted."""
    incomplete = destination.with_name("incomplete")
    shutil.rmtree(incomplete, ignore_errors=True)
    incomplete.mkdir()
    yield incomplete
    incomplete.rename(destination)


def unpack_debian_packages(packages: list[str], destination: Path) -> None:
    """Unpacks packages and the dependencies that the host lacks. Installing would start daemons."""
    with staging(destination) as root:
        archives = root / "archives"
        (archives / "partial").mkdir(parents=True)
        options = ["--yes", "--download-only", "--reinstall", "--no-install-recommends"]
        options += [f"-oDir::Cache::archives={archives}", "-oDebug::NoLocking=true"]
        run(root, "apt-get", "install", *options, *packages)
        for archive in sorted(archives.glob("*.deb")):
            run(root, "dpkg-deb", "--extract", archive, root)
        shutil.rmtree(archives)


def install_python_packages(requirements: Path, python: Path, destination: Path) -> None:
    with staging(destination) as site:
        options = ["--no-deps", f"--target={site}", f"--requirement={requirements}"]
        run(site, python, "-m", "pip", "install", *options)


def install_npm_package(npm: NpmPackage, version: str, destination: Path) -> None:
    with staging(destination) as prefix:
        options = [f"--prefix={prefix}", f"--before={npm.before}"]
        options += ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        run(prefix, "npm", "install", *options, f"{npm.package}@{version}")


def build_go_programs(go: GoModule, version: str, destination: Path) -> None:
    """Builds in a copy of the module, whose go.sum pins the dependencies."""
    with staging(destination) as output:
        download = run(output, "go", "mod", "download", "-json", f"{go.module}@v{version}")
        source = output / "source"
        shutil.copytree(json.loads(download)["Dir"], source)
        # Go's module cache is read-only.
        run(output, "chmod", "-R", "u+w", source)
        for name in go.empty_files:
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            (source / name).touch()
        flags = ["-trimpath", "-buildvcs=false", f"-tags={go.tags}"]
        for program, package in go.programs.items():
            run(source, "nice", "go", "build", *flags, "-o", output / program, package)
        for name, original in go.copy.items():
            (output / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source / original, output / name)
        shutil.rmtree(source)


def install(service: Service, cache: Path) -> Path:
    """Installs what is missing, and returns the directory."""
    directory = cache / f"{service.name}-{service.version}"
    directory.mkdir(parents=True, exist_ok=True)
    if service.conda:
        create_conda_prefix(service.conda, directory)
    if service.debian and not (directory / "debian").exists():
        unpack_debian_packages(service.debian, directory / "debian")
    if service.pip is not None and not (directory / "pip").exists():
        python = directory / "conda/bin/python"
        install_python_packages(DIRECTORY / service.pip, python, directory / "pip")
    if service.npm is not None and not (directory / "npm").exists():
        install_npm_package(service.npm, service.version, directory / "npm")
    if service.go is not None and not (directory / "go").exists():
        build_go_programs(service.go, service.version, directory / "go")
    if service.recording is not None:
        shutil.copy(DIRECTORY / service.recording, directory)
    return directory
