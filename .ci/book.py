#!/usr/bin/env python3
"""Writes the mdBook sources of the guide: book.py SQUALL DIRECTORY.

The pages and their order come from pages.rs. The reference comes from the binary.
"""

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

GUIDE = Path(__file__).resolve().parent.parent / "sim/squall/guide"
TOPIC = re.compile(r'^    "([^"]+)" \{\n(.*?)^    \}', re.MULTILINE | re.DOTALL)
PAGE = re.compile(r'^ {8}\w+ "([^"]+)"(?: \+ "([^"]+)")?(?: \(formerly (\w+)\))?', re.MULTILINE)
CONFIG = """\
[book]
title = "squall"
[output.html]
no-section-label = true
playground.runnable = false
print.enable = false
[output.html.redirect]
"""

Schema = dict[str, Any]


def run(squall: str, *arguments: str) -> str:
    return subprocess.check_output(["squall", *arguments], executable=squall, text=True)


def escape(text: str) -> str:
    """Makes a doc comment safe for a table cell."""
    parts = " ".join(text.split()).replace("|", "\\|").split("`")
    parts[::2] = [part.replace("<", "&lt;") for part in parts[::2]]
    return "`".join(parts)


def commands_page(squall: str) -> str:
    overview = run(squall, "--help")
    text = f"# Commands and flags\n\n```text\n{overview}```\n"
    for name in re.findall(r"^  ([a-z]+)  ", overview, re.MULTILINE):
        if name != "help":
            text += f"\n## squall {name}\n\n```text\n{run(squall, 'help', name)}```\n"
    return text


def alternatives(root: Schema, schema: Schema | bool) -> Iterator[Schema]:
    """Yields a schema, and all that it refers to or combines."""
    if isinstance(schema, bool):
        return
    yield schema
    if "$ref" in schema:
        yield from alternatives(root, root["$defs"][schema["$ref"].rpartition("/")[2]])
    for keyword in ("oneOf", "anyOf", "allOf"):
        for other in schema.get(keyword, []):
            yield from alternatives(root, other)
    yield from alternatives(root, schema.get("items", False))


def key_rows(root: Schema, schema: Schema, prefix: str) -> Iterator[str]:
    for table in alternatives(root, schema):
        for name, key in table.get("properties", {}).items():
            forms = [*alternatives(root, key), table]
            about = next((form["description"] for form in forms if "description" in form), "")
            values = [it for form in forms for it in form.get("enum", [form.get("const")]) if it]
            if values:
                about += " Values: " + ", ".join(f"`{value}`" for value in values) + "."
            default = forms[0].get("default")
            shown = f"`{json.dumps(default)}`" if isinstance(default, str | int) else ""
            yield f"| `{prefix}{name}` | {escape(shown)} | {escape(about)} |\n"
            yield from key_rows(root, key, f"{prefix}{name}.")
        yield from key_rows(root, table.get("additionalProperties", False), f"{prefix}NAME.")


def keys_page(root: Schema) -> str:
    text = "# Scenario keys\n\n`config` is that of real programs. "
    text += "For a Rust protocol, `squall describe PROTOCOL` lists its keys.\n"
    for name, table in root["properties"].items():
        text += f"\n## {name}\n\n{escape(table.get('description', ''))}\n"
        if rows := "".join(dict.fromkeys(key_rows(root, table, ""))):
            text += f"\n| key | default | meaning |\n|---|---|---|\n{rows}"
    return text


def main(squall: str, directory: Path) -> None:
    source = directory / "src"
    shutil.rmtree(source, ignore_errors=True)
    shutil.copytree(GUIDE, source)
    summary, config = ["# Summary\n"], CONFIG

    def add_page(name: str, text: str) -> None:
        (source / f"{name}.md").write_text(text)
        summary.append(f"- [{text.splitlines()[0].removeprefix('# ')}]({name}.md)\n")

    for topic, entries in TOPIC.findall((GUIDE / "pages.rs").read_text()):
        summary.append(f"\n# {topic.capitalize()}\n\n")
        for name, code, old_name in PAGE.findall(entries):
            text = (GUIDE / f"{name}.md").read_text()
            if code:
                text += f"\n```rust\n{(GUIDE / code).read_text()}```\n"
            if old_name:
                config += f'"/{old_name}.html" = "{name}.html"\n'
            add_page(name, text)
    add_page("commands", commands_page(squall))
    add_page("keys", keys_page(json.loads(run(squall, "schema", "programs"))))
    add_page("warnings", f"# Warnings\n\n```text\n{run(squall, 'describe', 'warnings')}```\n")
    (source / "SUMMARY.md").write_text("".join(summary))
    (directory / "book.toml").write_text(config)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
