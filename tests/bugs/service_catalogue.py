"""Reads the tables of the web services and of their known bugs, in the directory `services`."""

import dataclasses
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from catalogue import HERE

DIRECTORY = HERE / "services"
# The levels of findings.
FAILURE = "failure"
WARNING = "warning"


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
class Finding:
    """A failure or a warning of a test. A seed's finding has no operations."""

    level: str
    signature: str
    operations: str
    field: str
    cpu_seconds: float = dataclasses.field(compare=False)


@dataclass(frozen=True)
class ServiceBug:
    name: str
    service: str
    cause: str
    level: str = FAILURE
    signatures: Sequence[str] = ("workload/no-serial-order",)
    operations: Sequence[str] = ("*",)
    fields: Sequence[str] = ("*",)

    def explains(self, finding: Finding) -> bool:
        return (
            matches_any(finding.signature, self.signatures)
            and matches_any(finding.operations, self.operations)
            and matches_any(finding.field, self.fields)
        )


def matches_any(text: str, patterns: Sequence[str]) -> bool:
    return any(fnmatchcase(text, pattern) for pattern in patterns)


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
