"""Four threads share a work queue and a barrier."""

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

with ThreadPoolExecutor(4) as pool:
    assert sum(pool.map(Barrier(2).wait, [None] * 100)) == 50
