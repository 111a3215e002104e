"""Reads the tables of the web services and of their known bugs, in the directory `services`."""

import tomllib
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from catalogue import HERE

DIRECTORY = HERE / "services"


@dataclass(frozen=True)
class GoModule:
    module: str
    programs: dict[str, str]
    tags: str = ""
    copy: dict[str, str] = field(default_factory=dict)
    empty_files: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class NpmPackage:
    package: str
    before: str


@dataclass(frozen=True)
class Service:
    name: str
    version: str
    sample: list[str]
    database: str | None = None
    conda: list[str] = field(default_factory=list)
    debian: list[str] = field(default_factory=list)
    pip: str | None = None
    npm: NpmPackage | None = None
    go: GoModule | None = None
    recording: str | None = None

    def read_scenario(self) -> str:
        names = [self.name] if self.database is None else [self.name, self.database]
        return "\n".join((DIRECTORY / f"{name}.toml").read_text() for name in names)


@dataclass(frozen=True)
class ServiceBug:
    name: str
    service: str
    cause: str
    operations: list[str]
    fields: list[str]
    signature: str = "workload/no-serial-order"

    def explains(self, signature: str, operations: str, differing_field: str) -> bool:
        return (
            fnmatchcase(signature, self.signature)
            and operations in self.operations
            and any(fnmatchcase(differing_field, pattern) for pattern in self.fields)
        )


def load_service_bugs() -> list[ServiceBug]:
    table = tomllib.loads((DIRECTORY / "bugs.toml").read_text())
    return [ServiceBug(name, **keys) for name, keys in table.items()]


def load_services() -> dict[str, Service]:
    services = {}
    for name, keys in tomllib.loads((DIRECTORY / "services.toml").read_text()).items():
        if "go" in keys:
            keys["go"] = GoModule(**keys["go"])
        if "npm" in keys:
            keys["npm"] = NpmPackage(**keys["npm"])
        services[name] = Service(name, **keys)
    return services
