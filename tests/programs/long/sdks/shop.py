"""Reports each kind of record with the Python SDK. It charges twice if CHARGES is 2.

An argument replaces the SDK's output file within the process, and `unset` removes it.
"""

import importlib
import os
import sys
import time

if sys.argv[1:] == ["unset"]:
    del os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"]
elif sys.argv[1:]:
    os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"] = sys.argv[1]
# The SDK reads its environment when it is imported.
assertions = importlib.import_module("antithesis.assertions")
lifecycle = importlib.import_module("antithesis.lifecycle")

charges = int(os.environ["CHARGES"])
lifecycle.setup_complete({})
time.sleep(1)
lifecycle.send_event("order", {"charges": charges})
nested: list[object] = []
for _ in range(300):
    nested = [nested]
unusual = {"name": os.fsdecode(b"\xff"), "large": 10**400, "nan": float("nan"), "nested": nested}
for index, condition in enumerate([1, "false", [0], float("nan")]):
    assertions.always(condition, index, unusual)
assertions.sometimes(charges > 0, "charged a customer", {})
assertions.always(2 - charges, "charged at most once", {"charges": charges})
if charges < 0:
    assertions.unreachable("negative charges", {})
time.sleep(3600)
