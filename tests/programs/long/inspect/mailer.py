"""A service that waits before it retries."""

import faulthandler
import signal
import time


def back_off(attempt: int) -> None:
    time.sleep(10 * attempt)


faulthandler.register(signal.SIGQUIT)
back_off(3)
