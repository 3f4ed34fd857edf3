"""The frame of the tests in this folder. Their arguments are the name of a scenario and the ports of three nodes."""
import contextlib
import os
import signal
import subprocess
import sys
import time

import redis

PATIENCE = 120
name, *ports = sys.argv[1:]
nodes = [redis.Redis("127.0.0.1", int(port)) for port in ports]


def check(actual, expected):
    if actual != expected:
        raise AssertionError(f"{actual!r} is not {expected!r}")


def until(what, condition):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"{PATIENCE} s have passed before {what}")
        time.sleep(0.05)


@contextlib.contextmanager
def workers(at_ports):
    """Runs the scenario "work" of this program in a process for each port. The processes must stop in order afterwards."""
    processes = [subprocess.Popen([sys.executable, sys.argv[0], "work", port], start_new_session=True) for port in at_ports]
    try:
        yield
        for process in processes:
            process.terminate()
        check([process.wait(PATIENCE) for process in processes], [0] * len(processes))
    finally:
        for process in processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def run(*scenarios):
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    {scenario.__name__: scenario for scenario in scenarios}[name]()
