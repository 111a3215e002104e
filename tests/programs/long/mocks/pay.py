"""Pays 30 orders, with retries. With an argument, each attempt wrongly has its own key."""

import sys
import time
import urllib.request

order = attempt = 0
while order < 30:
    attempt += 1
    headers = {"Idempotency-Key": str(attempt if sys.argv[1:] else order)}
    request = urllib.request.Request(f"https://api.payments.test/{order}", b"", headers)
    try:
        urllib.request.urlopen(request, timeout=1).close()
        order += 1
    except OSError as error:
        print("retry:", error, flush=True)
    time.sleep(0.3)
