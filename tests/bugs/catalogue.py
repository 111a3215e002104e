"""Reads bugs.toml, the table of systems and their known bugs, and finds.toml."""

import re
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent


@dataclass(frozen=True)
class System:
    name: str
    library: str | None = None
    server: str | None = None
    tags: str = ""
    maven: list[str] = field(default_factory=list)
    conda: str | None = None
    scenario: str | None = None
    set: list[str] = field(default_factory=list)

    @property
    def directory(self) -> Path:
        return HERE / self.name

    @property
    def scenario_path(self) -> Path:
        return (HERE / (self.scenario or f"{self.name}/scenario.toml")).resolve()


@dataclass(frozen=True)
class Variant:
    """A version of a system, and the scenario keys that are fixed for it."""

    version: str
    set: list[str] = field(default_factory=list)
    name: str = ""

    def __str__(self) -> str:
        short = (re.sub(r"^[\w.]*\.environment\.", "", setting) for setting in self.set)
        return self.name or " ".join([self.version, *short])


@dataclass(frozen=True)
class Bug:
    name: str
    system: System
    cause: str
    affected: Variant
    control: Variant | None
    symptom: str
    report: str | None = None
    evidence: list[str] = field(default_factory=list)
    unless: list[str] = field(default_factory=list)
    ambiguous: bool = False
    targeted: list[str] = field(default_factory=list)

    def has_symptom(self, symptom: str) -> bool:
        return re.search(self.symptom, symptom) is not None

    def explains(self, symptom: str, transcript: str) -> bool:
        return (
            self.has_symptom(symptom)
            and all(re.search(pattern, transcript) for pattern in self.evidence)
            and not any(re.search(pattern, transcript) for pattern in self.unless)
        )


def load_bugs(file: str = "bugs.toml") -> dict[str, Bug]:
    table = tomllib.loads((HERE / "bugs.toml").read_text())
    systems = {name: System(name, **keys) for name, keys in table["systems"].items()}
    bugs = {}
    for name, keys in tomllib.loads((HERE / file).read_text())["bugs"].items():
        keys["system"] = systems[keys["system"]]
        keys["affected"] = Variant(keys["affected"])
        keys["control"] = Variant(**keys["control"]) if "control" in keys else None
        bugs[name] = Bug(name, **keys)
    return bugs
