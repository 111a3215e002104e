#!/usr/bin/env python3
"""Measures the CPU time of the same work, natively and simulated, on one core."""

import argparse
import contextlib
import ctypes
import json
import os
import resource
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
PR_SET_CHILD_SUBREAPER = 36
SYS_PERF_EVENT_OPEN = 298
LOOPBACK = "127.0.0.1"


def open_task_clock() -> int:
    """Opens a counter of the CPU time of all programs that this process starts from now on."""
    software, task_clock, size, close_on_exec = 1, 1, 64, 8
    # The task clock includes time in the kernel even with exclude_kernel, which needs no privilege.
    disabled, inherit, exclude_kernel, enable_on_exec = 1, 1 << 1, 1 << 5, 1 << 12
    flags = disabled | inherit | exclude_kernel | enable_on_exec
    attributes = struct.pack("IIQ24xQ16x", software, size, task_clock, flags)
    open_flags = ctypes.c_long(close_on_exec)
    counter: int = LIBC.syscall(SYS_PERF_EVENT_OPEN, attributes, 0, -1, -1, open_flags)
    if counter < 0:
        reason = os.strerror(ctypes.get_errno())
        sys.exit(f"perf_event_open: {reason}; kernel.perf_event_paranoid must be at most 2")
    return counter


def children_rusage() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def cpu_seconds(work: Callable[[], None]) -> float:
    """Returns the CPU time of all processes that `work` starts, including orphans.

    rusage misses processes that nobody waits for, such as those that die with their PID namespace.
    The task clock misses the teardown of exiting processes. The larger of the two is used.
    """
    counter, before = open_task_clock(), children_rusage()
    work()
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    nanoseconds = int.from_bytes(os.read(counter, 8), sys.byteorder)
    os.close(counter)
    return max(nanoseconds / 1e9, children_rusage() - before)


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server((LOOPBACK, 0))) for _ in range(count)]
        return [listener.getsockname()[1] for listener in sockets]


def etcd_command(name: str, client: str, peer: str, peers: list[str]) -> list[str]:
    cluster = ",".join(f"etcd{index}=http://{url}" for index, url in enumerate(peers, 1))
    return [
        "etcd",
        f"--name={name}",
        f"--data-dir={name}",
        f"--listen-client-urls=http://{client}",
        f"--advertise-client-urls=http://{client}",
        f"--listen-peer-urls=http://{peer}",
        f"--initial-advertise-peer-urls=http://{peer}",
        f"--initial-cluster={cluster}",
    ]


def redis_command(ip: str, port: int) -> list[str]:
    address = ["--bind", ip, "--port", str(port)]
    return ["redis-server", *address, "--protected-mode", "no", "--save", ""]


class Benchmark:
    def __init__(self, squall: Path, samples: int, scratch: Path) -> None:
        self.squall, self.samples, self.scratch = squall, samples, scratch
        self.load = str(scratch / "load")
        source = Path(__file__).with_name("load.c")
        subprocess.run(["cc", "-O2", "-pthread", "-o", self.load, source], check=True)

    def median(self, work: Callable[[], None]) -> float:
        return statistics.median(cpu_seconds(work) for _ in range(self.samples))

    def load_command(self, arguments: Sequence[object]) -> list[str]:
        return [self.load, *map(str, arguments)]

    def native(self, servers: list[list[str]], load: Sequence[object]) -> float:
        def work() -> None:
            # A simulated disk is in memory too.
            with tempfile.TemporaryDirectory(dir="/dev/shm") as data:
                processes = []
                try:
                    for command in servers:
                        server = subprocess.Popen(
                            command, cwd=data, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
                        )
                        processes.append(server)
                    command = self.load_command(load)
                    processes.append(subprocess.Popen(command, cwd=data, stdout=subprocess.PIPE))
                    output = processes[-1].stdout
                    if output is None or output.readline() != b"done\n":
                        sys.exit(f"the native run of {command} failed")
                finally:
                    for process in processes:
                        process.kill()
                        process.communicate()

        return self.median(work)

    def simulated(
        self,
        seconds: int,
        load: Sequence[object],
        servers: Sequence[tuple[str, int, list[str]]] = (),
        settings: str = "",
    ) -> float:
        """`servers` holds the kind, the number of nodes and the command of each kind of server."""
        kinds = [*servers, ("load", 1, self.load_command(load))]
        lines = [
            "format = 1",
            f"scenario = {{ protocol = 'programs', duration = '{seconds}s' }}",
            "cluster.clients = 0",
            # The run passes only if all the work was done.
            f"config.programs.load.ready = {{ prints = 'done', within = '{seconds}s' }}",
            settings,
        ]
        for kind, count, command in kinds:
            lines.append(f"cluster.nodes.{kind} = {count}")
            lines.append(f"config.programs.{kind}.command = {json.dumps(command)}")
        scenario = self.scratch / "scenario.toml"
        scenario.write_text("\n".join(lines))

        def work() -> None:
            # With --seed, squall may repeat the run to describe it.
            command = [str(self.squall), "run", str(scenario), "--seeds", "1..2", "--json"]
            run = subprocess.run(
                command, capture_output=True, text=True, cwd=self.scratch, check=False
            )
            if run.returncode != 0:
                sys.exit(f"the simulated run of {load} failed:\n{run.stdout}{run.stderr}")

        return self.median(work)

    def etcd(self) -> None:
        ports = free_ports(6)
        urls = [f"{LOOPBACK}:{port}" for port in ports]
        members = [etcd_command(f"etcd{i + 1}", urls[i], urls[3 + i], urls[3:]) for i in range(3)]
        native = self.native(members, ["etcd", LOOPBACK, ports[0], 500, 60])
        peers = [f"{{ip.etcd{index}}}:2380" for index in (1, 2, 3)]
        servers = [("etcd", 3, etcd_command("{name}", "{ip}:2379", "{ip}:2380", peers))]
        simulated = self.simulated(61, ["etcd", "{ip.etcd1}", 2379, 500, 60], servers)
        print_ratio("3 etcd members, 500 puts in 60 s", native, simulated)

    def redis(self, wait: str) -> None:
        (port,) = free_ports(1)
        load = ["redis", LOOPBACK, port, 20000, wait]
        native = self.native([redis_command(LOOPBACK, port)], load)
        load = ["redis", "{ip.redis1}", 6379, 20000, wait]
        servers = [("redis", 1, redis_command("{ip}", 6379))]
        simulated = self.simulated(5, load, servers, "network.latency.constant = '50us'")
        print_ratio(f"Redis, 20,000 requests, client in {wait}", native, simulated)

    def cost_per_event(self, mode: str, size: int, events: int, settings: str = "") -> float:
        """Returns microseconds per event, without the cost of starting and of the setup."""
        busy, empty = (self.simulated(120, [mode, size, n], (), settings) for n in (events, 0))
        return (busy - empty) / events * 1e6

    def fsync(self) -> None:
        # Without a power loss in the scenario, the tracer keeps no durable copy of the file.
        crash = "crash = { down = '1s', unsynced = 'drop' }"
        faults = f"faults = [{{ at = '115s', nodes = 'load1', {crash} }}]"
        for size in (1, 10, 100):
            cost = self.cost_per_event("fsync", size, 5000, faults)
            print(f"append and fsync, file of {size} MiB: {cost:.0f} us", flush=True)

    def idle(self) -> None:
        for threads in (0, 20, 200, 2000):
            cost = self.cost_per_event("idle", threads, 20000)
            print(f"sleep, {threads} idle threads: {cost:.0f} us", flush=True)


def print_ratio(work: str, native: float, simulated: float) -> None:
    times = f"native {native:.2f} s, simulated {simulated:.2f} s"
    print(f"{work}: {times}, ratio {simulated / native:.1f}", flush=True)


CASES: dict[str, Callable[[Benchmark], None]] = {
    "etcd": Benchmark.etcd,
    "redis-poll": lambda benchmark: benchmark.redis("poll"),
    "redis-read": lambda benchmark: benchmark.redis("read"),
    "fsync": Benchmark.fsync,
    "idle-threads": Benchmark.idle,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", type=Path, help="the path of a release build of squall")
    parser.add_argument("filter", nargs="?", default="", help=f"part of: {', '.join(CASES)}")
    parser.add_argument("--samples", type=int, default=3, help="runs per median (default: 3)")
    arguments = parser.parse_args()
    cases = [case for name, case in CASES.items() if arguments.filter in name]
    if not cases:
        parser.error(f"no case matches {arguments.filter}")
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    LIBC.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    with tempfile.TemporaryDirectory() as scratch:
        benchmark = Benchmark(arguments.squall.resolve(), arguments.samples, Path(scratch))
        for case in cases:
            case(benchmark)


if __name__ == "__main__":
    main()
