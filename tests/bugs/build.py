"""Builds a version of a system and its workload, in a directory of the cache.

The scenarios name their programs relative to that directory, so a repro runs on another version
if it is started in that version's directory.
"""

import json
import os
import shutil
import subprocess
from pathlib import Path

from catalogue import HERE, System

PATCHED = "+patch"


def run(directory: Path, *command: str | Path) -> str:
    environment = os.environ | {"CGO_ENABLED": "0"}
    return subprocess.run(
        command, cwd=directory, env=environment, stdout=subprocess.PIPE, text=True, check=True
    ).stdout


def write_module(directory: Path, name: str, text: str) -> str:
    """Writes a variant of go.mod with all pinned checksums, and returns Go's flag for it."""
    (directory / f"{name}.mod").write_text(text)
    sums = (HERE / "go.sum").read_text() + (HERE / "versions.sum").read_text()
    (directory / f"{name}.sum").write_text(sums)
    return f"-modfile={directory / name}.mod"


def go_build(modfile: str, package: str, output: Path, tags: str = "") -> None:
    # -mod=mod adds the dependencies of the chosen version to the variant of go.mod.
    flags = ["-mod=mod", "-trimpath", "-buildvcs=false", f"-tags={tags}"]
    run(HERE, "go", "build", *flags, modfile, "-o", output, package)


def patched_copy(system: System, module: str, modfile: str, directory: Path) -> Path:
    source = json.loads(run(HERE, "go", "mod", "download", "-json", modfile, module))["Dir"]
    copy = directory / "source"
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(source, copy)
    # Go's module cache is read-only.
    run(directory, "chmod", "-R", "u+w", copy)
    run(copy, "patch", "--strip=1", "--input", system.directory / "fixes.patch")
    return copy


def build_go_workload(system: System, version: str, directory: Path) -> None:
    modfile = write_module(directory, "workload", (HERE / "go.mod").read_text())
    if system.library is not None:
        module = f"{system.library}@v{version.removesuffix(PATCHED)}"
        run(HERE, "go", "mod", "edit", modfile, f"-require={module}")
        if version.endswith(PATCHED):
            copy = patched_copy(system, module, modfile, directory)
            run(HERE, "go", "mod", "edit", modfile, f"-replace={system.library}={copy}")
    go_build(modfile, f"./{system.name}", directory / "bin/workload")


def build_go_server(module: str, version: str, tags: str, directory: Path) -> None:
    """Builds a server in a module of its own, so that it has the dependencies of its release."""
    text = f"module squall.example/server\n\ngo 1.26.0\n\nrequire {module} v{version}\n"
    if "enable_antithesis_sdk" in tags:
        # Early versions of the SDK need cgo.
        text += "require github.com/antithesishq/antithesis-sdk-go v0.9.0-default-no-op\n"
    go_build(write_module(directory, "server", text), module, directory / "bin/server", tags)


def fetch_jars(artifacts: list[str], directory: Path) -> None:
    template = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>"
    dependencies = [template.format(*name.split(":")) + "</dependency>" for name in artifacts]
    (directory / "pom.xml").write_text(
        "<project><modelVersion>4.0.0</modelVersion><groupId>squall</groupId>"
        "<artifactId>bugs</artifactId><version>0</version>"
        f"<dependencies>{''.join(dependencies)}</dependencies></project>\n"
    )
    # Without a configuration, Logback would print every debug message.
    options = ["-DoutputDirectory=incomplete", "-DexcludeGroupIds=ch.qos.logback"]
    run(directory, "mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", *options)
    (directory / "incomplete").rename(directory / "jars")


def create_conda_prefix(packages: list[str], directory: Path) -> None:
    """Installs packages in the subdirectory `conda`, unless an earlier call has completed that."""
    # A prefix contains its own path, so it cannot be built elsewhere and renamed.
    prefix = directory / "conda"
    stamp = prefix / "installed.txt"
    if stamp.exists() and stamp.read_text().split() == packages:
        return
    shutil.rmtree(prefix, ignore_errors=True)
    options = ["--yes", "--quiet", "--channel=conda-forge", f"--prefix={prefix}"]
    run(directory, "micromamba", "create", *options, *packages)
    stamp.write_text("\n".join(packages))


def build_java_workload(source: Path, directory: Path) -> None:
    jar = directory / "jars/workload.jar"
    if jar.exists() and jar.stat().st_mtime > source.stat().st_mtime:
        return
    # Inline concatenation avoids the JVM's slow linking of call sites at each start.
    run(directory, "javac", "-Xlint:all", "-XDstringConcat=inline", "-d", "classes", source)
    run(directory, "jar", "--create", "--file", jar, "-C", "classes", ".")


def build(system: System, version: str, cache: Path) -> Path:
    """Builds what is missing or outdated, and returns the directory."""
    directory = cache / f"{system.name}-{version}"
    directory.mkdir(parents=True, exist_ok=True)
    if system.server is not None and not (directory / "bin/server").exists():
        build_go_server(system.server, version, system.tags, directory)
    if system.maven and not (directory / "jars").exists():
        fetch_jars([name.format(version=version) for name in system.maven], directory)
    if system.conda is not None:
        create_conda_prefix([f"{system.conda}={version}"], directory)
    java_source = system.directory / "Workload.java"
    if java_source.exists():
        build_java_workload(java_source, directory)
    elif system.scenario is None:
        build_go_workload(system, version, directory)
    return directory
