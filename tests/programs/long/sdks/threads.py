"""Raises an exception in the main thread while another runs. It is handled if CHARGES is 1."""

import os
import threading
import time
import traceback

threading.Thread(target=time.sleep, args=[3600]).start()
try:
    raise KeyError("order")
except KeyError:
    if os.environ["CHARGES"] != "1":
        raise
    traceback.print_exc()
