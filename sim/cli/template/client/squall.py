"""Connects functions to squall's line protocol. This file needs no changes."""

import json
import os
import sys
import threading
import traceback
from collections.abc import Callable
from typing import Any

_output = threading.Lock()


class Failed(Exception):
    """The operation had no effect and never will."""


def _respond(function: Callable[..., object], number: int, args: dict[str, Any]) -> None:
    try:
        line = json.dumps({"id": number, "ok": function(**args)})
    except Failed as error:
        line = json.dumps({"id": number, "fail": str(error)})
    except AssertionError:
        traceback.print_exc()
        os._exit(1)
    except Exception as error:  # noqa: BLE001
        line = json.dumps({"id": number, "unknown": repr(error)})
    with _output:
        sys.stdout.write(line + "\n")
        sys.stdout.flush()


def serve(*functions: Callable[..., object]) -> None:
    """Calls the function with the name of each operation, in a thread of its own.

    A false `assert` fails the run. After any other exception but `Failed`, the outcome is unknown.
    """
    by_name = {function.__name__: function for function in functions}
    print("client is ready", flush=True)
    for line in sys.stdin:
        args = json.loads(line)
        name, number = args.pop("op"), args.pop("id")
        if name not in by_name:
            sys.exit(f"the client has no function for the operation {name}")
        threading.Thread(target=_respond, args=(by_name[name], number, args), daemon=True).start()
