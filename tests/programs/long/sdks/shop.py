"""Reports each kind of record with the Python SDK. It charges twice if CHARGES is 2."""

import os
import time

from antithesis import assertions, lifecycle  # type: ignore[import-not-found, unused-ignore]

charges = int(os.environ["CHARGES"])
lifecycle.setup_complete({})
time.sleep(1)
lifecycle.send_event("order", {"charges": charges})
assertions.sometimes(charges > 0, "charged a customer", {})
assertions.always(charges < 2, "charged at most once", {"charges": charges})
if charges < 0:
    assertions.unreachable("negative charges", {})
time.sleep(3600)
