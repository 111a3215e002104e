#!/usr/bin/env python3
"""Writes the API pins of a release from rustdoc's JSON: pin_api.py JSON_DIRECTORY OUT_DIRECTORY."""

import json
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any
# Each output file, with the crates that it pins. `squall_protocols` re-exports the protocol crates.
FILES = {
    "check": ["squall_check"],
    "engine": ["squall_engine"],
    "explore": ["squall_explore"],
    "front_ends": ["squall", "squall_cli", "squall_replay", "squall_runtime", "squall_scenarios"],
    "programs": ["squall_programs", "squall_tracer"],
    "protocols": ["squall_protocols", "squall_shared"],
}
ROOTS = [name for names in FILES.values() for name in names]
# The items of `squall` that need `cli` or `runtime`. `released_api/mod.rs` pins them.
FEATURE_ITEMS = {"Catalogue", "Console", "Exit", "deploy", "main", "run_command"}
PRELUDE = {"AsRef", "Box", "Clone", "Copy", "Default", "Eq", "Fn", "FnMut", "FnOnce", "Into"}
PRELUDE |= {"IntoIterator", "Iterator", "Option", "Ord", "PartialEq", "Result", "Send", "Sized"}
PRELUDE |= {"String", "Sync", "Vec"}
KEYWORDS = ("for", "type")
THIRD_PARTY_PATHS = {
    "Serialize": "serde::Serialize",
    "DeserializeOwned": "serde::de::DeserializeOwned",
}


def is_old_name(item: Json) -> bool:
    source = item["inner"].get("use", {}).get("source", "")
    return "compat" in source or "/compat" in (item["span"] or {}).get("filename", "")


def is_public(item: Json) -> bool:
    """Hidden items are internal, except for the old names in the `compat` modules."""
    return is_old_name(item) or "doc(hidden)" not in str(item["attrs"])


def enclose(left: str, parts: list[str], right: str) -> str:
    return left + ", ".join(parts) + right if parts else ""


class Crate:
    """One crate's JSON. Formats its types as source code, with public paths."""

    def __init__(self, file: Path) -> None:
        self.json = json.loads(file.read_text())
        self.name = file.stem

    def item(self, item_id: int) -> Json:
        return self.json["index"][str(item_id)]

    def definition(self, item_id: int) -> tuple[str, ...]:
        entry = self.json["paths"][str(item_id)]
        return (entry["kind"], *entry["path"])

    def resolve(self, item_id: int) -> "tuple[Crate, Json] | None":
        if str(item_id) in self.json["index"]:
            return self, self.item(item_id)
        return definitions.get(self.definition(item_id))

    def members(self, module: Json) -> "Iterator[tuple[str, tuple[Crate, Json] | None]]":
        """Yields each public name of a module, with its item if the workspace defines that."""
        for item in map(self.item, module["inner"]["module"]["items"]):
            if item["visibility"] != "public" or not is_public(item):
                continue
            use = item["inner"].get("use")
            target = self.resolve(use["id"]) if use else (self, item)
            if target and not is_public(target[1]) and not is_old_name(item):
                continue
            if use and use["is_glob"] and target:
                yield from target[0].members(target[1])
            elif not (use and use["name"] == "_"):
                yield (use or item)["name"], target

    def path(self, path: Json) -> str:
        _, crate, *modules, name = key = self.definition(path["id"])
        if crate in ("core", "alloc", "std"):
            name = name if name in PRELUDE and modules[0] != "fmt" else f"std::{modules[0]}::{name}"
        else:
            name = public_paths.get(key) or THIRD_PARTY_PATHS.get(name) or f"{crate}::{name}"
        return name + self.arguments(path["args"])

    def arguments(self, arguments: Json) -> str:
        if call := (arguments or {}).get("parenthesized"):
            return f"({', '.join(map(self.type, call['inputs']))}){self.returns(call['output'])}"
        angle = (arguments or {}).get("angle_bracketed", {"args": [], "constraints": []})
        parts = [it.get("lifetime") or self.type(it["type"]) for it in angle["args"]]
        for it in angle["constraints"]:
            if equal := it["binding"].get("equality"):
                parts.append(f"{it['name']} = {self.type(equal['type'])}")
            else:
                parts.append(f"{it['name']}: {self.bounds(it['binding']['constraint'])}")
        return enclose("<", parts, ">")

    def returns(self, output: Json) -> str:
        return f" -> {self.type(output)}" if output else ""

    def bounds(self, bounds: Json) -> str:
        parts = []
        for bound in bounds:
            if it := bound.get("trait_bound"):
                binder = enclose("for<", [param["name"] for param in it["generic_params"]], "> ")
                parts.append(binder + "?" * (it["modifier"] == "maybe") + self.path(it["trait"]))
            elif "outlives" in bound:
                parts.append(bound["outlives"])
        return " + ".join(parts)

    def type(self, type_: Json) -> str:
        [(kind, it)] = type_.items()
        match kind:
            case "generic" | "primitive":
                return "!" if it == "never" else str(it)
            case "resolved_path":
                return self.path(it)
            case "tuple":
                return f"({', '.join(map(self.type, it))}{',' * (len(it) == 1)})"
            case "slice":
                return f"[{self.type(it)}]"
            case "array":
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "borrowed_ref":
                return f"&{it['lifetime'] or ''} {'mut ' * it['is_mutable']}{self.type(it['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(it)}"
            case "dyn_trait":
                traits = [self.path(each["trait"]) for each in it["traits"]]
                return "dyn " + " + ".join(traits + [it["lifetime"]] * bool(it["lifetime"]))
            case "function_pointer":
                inputs = ", ".join(self.type(each) for _, each in it["sig"]["inputs"])
                return f"fn({inputs}){self.returns(it['sig']['output'])}"
            case "qualified_path":
                owner = self.type(it["self_type"])
                if it["trait"] and it["trait"]["path"]:
                    owner = f"<{owner} as {self.path(it['trait'])}>"
                return f"{owner}::{it['name']}{self.arguments(it['args'])}"
        raise ValueError(f"unsupported type: {type_}")

    def generics(self, generics: Json) -> tuple[list[str], list[str]]:
        """Returns the names of the parameters, and their bounds as `where` predicates."""
        names, predicates = [], []
        for param in generics["params"]:
            it = param["kind"].get("type", {})
            if not it.get("is_synthetic"):
                names.append(param["name"])
                if it.get("bounds"):
                    predicates.append(f"{param['name']}: {self.bounds(it['bounds'])}")
        for it in (predicate["bound_predicate"] for predicate in generics["where_predicates"]):
            predicates.append(f"{self.type(it['type'])}: {self.bounds(it['bounds'])}")
        return names, predicates

    def header(self, generics: Json) -> str:
        names, predicates = self.generics(generics)
        return enclose("<", names, ">") + enclose(" where [", predicates, "]")

    def fields(self, item: Json, kind: Json) -> str:
        """Returns the pattern for a struct's or variant's fields: with `..` only if it is open."""
        is_open = "non_exhaustive" in str(item["attrs"])
        if isinstance(kind, str):
            return " { .. }" * is_open
        [(form, it)] = kind.items()
        fields = [self.item(field) for field in (it if form == "tuple" else it["fields"])]
        names = [field["name"] for field in fields if field["visibility"] in ("public", "default")]
        is_open |= len(names) < len(fields)
        if form == "tuple" and not is_open:
            return f"({', '.join('_' for _ in names)})"
        names = [f"{it}: _" if it.isdigit() else "r#" * (it in KEYWORDS) + it for it in names]
        names += [".."] * is_open
        return enclose(" { ", names, " }") or " {}"

    def methods(self, path: str, impls: list[int]) -> Iterator[str]:
        """Pins the inherent methods and constants that can be named without type inference."""
        groups: dict[str, list[str]] = {}
        for block in (self.item(it)["inner"]["impl"] for it in impls):
            if block["trait"]:
                continue
            names, predicates = self.generics(block["generics"])
            owner = path + self.arguments(block["for"]["resolved_path"]["args"])
            owner += enclose(" where [", predicates, "]")
            owner = f"impl{enclose('<', names, '>')} for {owner}"
            for item in map(self.item, block["items"]):
                own = item["inner"].get("function", {}).get("generics", {})
                is_generic = own.get("where_predicates") or any(
                    "lifetime" not in param["kind"] for param in own.get("params", [])
                )
                if item["visibility"] == "public" and is_public(item) and not is_generic:
                    groups.setdefault(owner, []).append(item["name"])
        for owner, names in groups.items():
            yield f"methods! {{ {owner} => {' '.join(sorted(names))} }}"

    def trait(self, path: str, trait: Json) -> str:
        """Implements a trait with only its required items."""
        names, predicates = self.generics(trait["generics"])
        path += enclose("<", names, ">")
        predicates.append(f"Inner: {path}")
        if trait["bounds"]:
            predicates.append(f"Self: {self.bounds(trait['bounds'])}")
        body = []
        for item in map(self.item, trait["items"]):
            name, [(kind, it)] = item["name"], item["inner"].items()
            if kind == "assoc_type":
                body.append(f"type {name} = <Inner as {path}>::{name};")
            elif kind == "assoc_const" and not it["value"]:
                body.append(f"const {name}: {self.type(it['type'])} = unreachable!();")
            elif kind == "function" and not it["has_body"]:
                own, bounds = self.generics(it["generics"])
                inputs = ", ".join(
                    f"{'self' if key == 'self' else '_'}: {self.type(type_)}"
                    for key, type_ in it["sig"]["inputs"]
                )
                output = self.returns(it["sig"]["output"])
                body.append(
                    f"fn {name}{enclose('<', own, '>')}({inputs}){output}"
                    f"{enclose(' where ', bounds, '')} {{ unreachable!() }}"
                )
        header = f"impl<{', '.join([*names, 'Inner'])}> {path} for Implementor<Inner>"
        return f"{header} where {', '.join(predicates)} {{\n{chr(10).join(body)}\n}}"

    def pins(self, path: str, item: Json) -> Iterator[str]:
        [(kind, it)] = item["inner"].items()
        if kind == "trait" and it["items"]:
            yield self.trait(path, it)
        elif kind == "struct" and it["kind"] == "unit" and it["generics"]["params"]:
            # Only constants can be parameters of a unit struct.
            yield f"const _: {path}<{', '.join('1' for _ in it['generics']['params'])}> = {path};"
        elif kind == "struct":
            fields = self.fields(item, it["kind"])
            if fields != " { .. }":
                pattern = fields.strip() or "{}"
                yield f"fields! {{ {path}{self.header(it['generics'])} => {pattern} }}"
        elif kind == "enum":
            variants = [self.item(variant) for variant in it["variants"]]
            arms = [v["name"] + self.fields(v, v["inner"]["variant"]["kind"]) for v in variants]
            rest = "; _" * ("non_exhaustive" in str(item["attrs"]))
            yield f"variants! {{ {path}{self.header(it['generics'])} => {', '.join(arms)}{rest} }}"
        if kind in ("struct", "enum"):
            yield from self.methods(path, it["impls"])


def walk(crate: Crate, module: Json, path: str) -> Iterator[tuple[str, list[str]]]:
    """Yields each public module with its names, and records one path for each item."""
    members = sorted(crate.members(module), key=lambda member: member[0])
    if path == "squall":
        members = [member for member in members if member[0] not in FEATURE_ITEMS]
    yield path, sorted({name for name, _ in members})
    for name, target in members:
        if target and str(target[1]["id"]) in target[0].json["paths"]:
            owner, item = target
            key = owner.definition(item["id"])
            if owner is crate or owner.name not in ROOTS:
                if key not in public_paths or name == item["name"] != last_name(public_paths[key]):
                    public_paths[key] = f"{path}::{name}"
                if "module" in item["inner"]:
                    yield from walk(owner, item, f"{path}::{name}")


def last_name(path: str) -> str:
    return path.rsplit("::", 1)[1]


def wrap(line: str) -> str:
    """Wraps a macro call, which rustfmt leaves alone."""
    if line.startswith(("impl", "const")) or len(line) <= 100:
        return line
    name, body = line.removesuffix(" }").split(" { ", 1)
    indent = " " * 4
    lines = textwrap.wrap(body, 100, initial_indent=indent, subsequent_indent=indent)
    return "\n".join([f"{name} {{", *lines, "}"])


crates = {file.stem: Crate(file) for file in sorted(Path(sys.argv[1]).glob("squall*.json"))}
definitions = {
    crate.definition(item["id"]): (crate, item)
    for crate in crates.values()
    for key, item in crate.json["index"].items()
    if key in crate.json["paths"] and item["crate_id"] == 0
}
public_paths: dict[tuple[str, ...], str] = {}
modules = {
    name: list(walk(crates[name], crates[name].item(crates[name].json["root"]), name))
    for name in ROOTS
}
for file, roots in FILES.items():
    lines = [f"paths! {{ {p} => {' '.join(ns)} }}" for r in roots for p, ns in modules[r] if ns]
    for key, path in sorted(public_paths.items(), key=lambda entry: entry[1]):
        if path.split("::")[0] in roots:
            owner, item = definitions[key]
            lines.extend(owner.pins(path, item))
    about = ", ".join(f"`{root}`" for root in roots)
    text = f"//! The API of {about}.\n//! Generated by `tests/released/pin_api.py`.\n\n"
    if any(line.startswith("impl") for line in lines):
        text += "use super::Implementor;\n\n"
    Path(sys.argv[2], f"{file}.rs").write_text(text + "\n".join(map(wrap, lines)) + "\n")
