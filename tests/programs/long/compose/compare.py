#!/usr/bin/env python3
"""Compares the scenario of each Compose project with the output of `docker-compose config`.

Usage: compare.py SQUALL DOCKER_COMPOSE [PROJECT_DIRECTORY...]
"""

import json
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

Table = dict[str, Any]

ENVIRONMENT = {"FROM_SHELL": "shell"}
COPIED_KEYS = ("working_dir", "user", "hostname", "stop_signal")


def output_of(command: list[str], directory: Path) -> str:
    result = subprocess.run(
        command, cwd=directory, env=ENVIRONMENT, capture_output=True, text=True, check=False
    )
    if result.returncode != 0:
        sys.exit(f"{directory}: {command[0]} failed: {result.stderr}")
    return result.stdout


def summarize_service(name: str, project: Table) -> Table:
    service = project["services"][name]
    test = service.get("healthcheck", {}).get("test")
    networks = [options or {} for options in service["networks"].values()]
    mounts = service.get("volumes", [])
    binds = {it["target"]: it["source"] for it in mounts if it["type"] == "bind"}
    read_only = [it["target"] for it in mounts if it.get("read_only")]
    for secret in service.get("secrets", []):
        read_only.append(secret["target"])
        binds[secret["target"]] = project["secrets"][secret["source"]]["file"]
    conditions = {key: it["condition"] for key, it in service.get("depends_on", {}).items()}
    aliases = [alias for it in networks for alias in it.get("aliases", [])]
    domains = [project["networks"][key]["name"] for key in service["networks"]]
    aliases += [f"{host}.{domain}" for host in [*aliases, name] for domain in domains]
    return {key: service.get(key) for key in COPIED_KEYS} | {
        "nodes": service.get("deploy", {}).get("replicas", 1),
        "image": service.get("image", f"{project['name']}-{name}"),
        "entrypoint": service.get("entrypoint"),
        "command": service.get("command"),
        "environment": service.get("environment", {}),
        "probe": test and (["/bin/sh", "-c"] if test[0] == "CMD-SHELL" else []) + test[1:],
        "timeout": test and service["healthcheck"].get("timeout", "30s"),
        "binds": binds,
        "read_only": sorted(read_only + (["/"] if service.get("read_only") else [])),
        "volumes": sorted(it["target"] for it in mounts if it["type"] == "volume"),
        "after": sorted(key for key, it in conditions.items() if it != "service_started"),
        "after_start": sorted(key for key, it in conditions.items() if it == "service_started"),
        "aliases": sorted(aliases),
        "address": networks[0].get("ipv4_address"),
    }


def summarize_kind(name: str, scenario: Table, directory: Path) -> Table:
    program = scenario["config"]["programs"][name]
    mounts = program.get("mounts", {})
    binds = {key: str(directory / it) for key, it in mounts.items() if it.startswith(".")}
    keys = (*COPIED_KEYS, "image", "entrypoint", "command", "address")
    return {key: program.get(key) for key in keys} | {
        "nodes": scenario["cluster"]["nodes"][name],
        "environment": program.get("environment", {}),
        "probe": program["ready"].get("command"),
        "timeout": program["ready"].get("timeout"),
        "binds": binds,
        "read_only": sorted(program.get("read_only", [])),
        "volumes": sorted({*program.get("volumes", []), *mounts} - binds.keys()),
        "after": sorted(program.get("after", [])),
        "after_start": sorted(program.get("after_start", [])),
        "aliases": sorted(it for it in program.get("aliases", []) if "-{index}" not in it),
    }


def compare(squall: str, compose: str, directory: Path) -> list[str]:
    # Both outputs are escaped, so that they can be read again.
    text = output_of([compose, "config", "--format", "json"], directory)
    project = json.loads(text.replace("$$", "$"))
    text = output_of([squall, "describe", "compose.yaml", "--toml"], directory)
    scenario = tomllib.loads(text.replace("{brace}", "{"))
    services, kinds = sorted(project["services"]), sorted(scenario["config"]["programs"])
    if services != kinds:
        return [f"Compose has the services {services}, and squall has {kinds}"]
    differences = []
    for name in services:
        actual = summarize_kind(name, scenario, directory)
        for key, expected in summarize_service(name, project).items():
            if actual[key] != expected:
                differences.append(f"{name}.{key}: expected {expected!r}, found {actual[key]!r}")
    print(f"{directory.name}: {len(services)} services, {len(differences)} differences")
    return differences


def main() -> None:
    squall, compose, *directories = (Path(argument).resolve() for argument in sys.argv[1:])
    own = sorted(file.parent for file in Path(__file__).resolve().parent.glob("*/compose.yaml"))
    differences = [
        difference
        for directory in directories or own
        for difference in compare(str(squall), str(compose), directory)
    ]
    if differences:
        sys.exit("\n".join(differences))


if __name__ == "__main__":
    main()
