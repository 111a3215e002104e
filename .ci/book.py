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
PAGE = re.compile(r'^ {8}\w+ "([^"]+)"(?: \+ "([^"]+)")?(?: \(formerly (.+?)\))?', re.MULTILINE)
CONFIG = """\
[book]
title = "squall"
[output.html]
additional-css = ["book.css"]
no-section-label = true
playground.runnable = false
print.enable = false
[output.html.redirect]
"""

# Output has up to 100 columns, and diagrams need one font for letters and box-drawing characters.
STYLE = """\
:root { --content-max-width: 900px; --mono-font: "DejaVu Sans Mono", Menlo, Consolas, monospace; }
pre > code { line-height: 1.2; }
.language-console .hljs-comment { color: inherit; }
table { width: 100%; }
table td, table thead th { padding: 5px 12px; text-align: left; vertical-align: top; }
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
    text = f"\n```text\n{overview}```\n"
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


def value_lines(forms: list[Schema]) -> Iterator[str]:
    for form in forms:
        if "const" in form:
            yield f"<br>`{form['const']}`: {escape(form.get('description', ''))}"
        elif "enum" in form:
            yield "<br>Values: " + ", ".join(f"`{value}`" for value in form["enum"]) + "."


def key_rows(root: Schema, schema: Schema, prefix: str) -> Iterator[str]:
    for table in alternatives(root, schema):
        for name, key in table.get("properties", {}).items():
            forms = [*alternatives(root, key), table]
            about = next((form["description"] for form in forms if "description" in form), "")
            about = escape(about)
            if name not in ("allow", "deny"):  # The page of warnings has their values.
                about += "".join(value_lines(forms))
            default = forms[0].get("default")
            shown = f"`{json.dumps(default)}`" if isinstance(default, str | int) else ""
            yield f"| `{prefix}{name}` | {escape(shown)} | {about} |\n"
            yield from key_rows(root, key, f"{prefix}{name}.")
        yield from key_rows(root, table.get("additionalProperties", False), f"{prefix}NAME.")


def keys_page(root: Schema) -> str:
    *_, config = alternatives(root, root["properties"]["config"])
    programs = config["properties"].pop("programs")
    text = ""
    for name, table in sorted({**root["properties"], "config.programs": programs}.items()):
        text += f"\n## {name}\n\n{escape(table.get('description', ''))}\n"
        if rows := "".join(dict.fromkeys(key_rows(root, table, ""))):
            text += f"\n| key | default | meaning |\n|---|---|---|\n{rows}"
    return text


def main(squall: str, directory: Path) -> None:
    source = directory / "src"
    shutil.rmtree(source, ignore_errors=True)
    shutil.copytree(GUIDE, source)
    summary, config = ["# Summary\n"], CONFIG
    generated = {
        "commands": commands_page(squall),
        "keys": keys_page(json.loads(run(squall, "schema", "programs"))),
        "warnings": f"\n```text\n{run(squall, 'describe', 'warnings')}```\n",
    }
    for topic, entries in TOPIC.findall((GUIDE / "pages.rs").read_text()):
        summary.append(f"\n# {topic.capitalize()}\n\n")
        for name, code, old_names in PAGE.findall(entries):
            text = (GUIDE / f"{name}.md").read_text() + generated.get(name, "")
            if code:
                text += f"\n```rust\n{(GUIDE / code).read_text()}```\n"
            for old_name in old_names.replace("_", "-").split():
                config += f'"/{old_name}.html" = "{name}.html"\n'
            (source / f"{name}.md").write_text(text)
            summary.append(f"- [{text.splitlines()[0].removeprefix('# ')}]({name}.md)\n")
    (directory / "book.css").write_text(STYLE)
    (source / "SUMMARY.md").write_text("".join(summary))
    (directory / "book.toml").write_text(config)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
