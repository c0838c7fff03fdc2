"""A pytest plugin that gives kazoo's tests the server under test instead of their own ensemble.

It prints the lines that suite.ts expects. Each --test option names a test to run, and --collect-only lists the tests
that use a server. The others are never run, because some of them connect to fixed addresses.
"""

import http.client
import os
import signal
import sys
import types
from urllib.parse import urlencode

import pytest

# Only kazoo's own ensemble needs these, for its certificates.
for unused in ("OpenSSL", "jks"):
    sys.modules[unused] = types.ModuleType(unused)

from kazoo.testing import harness

TIMEOUT_SECONDS = 120


def control(command, **parameters):
    connection = http.client.HTTPConnection("127.0.0.1", int(os.environ["CONTROL_PORT"]))
    connection.request("POST", f"/{command}?{urlencode(parameters)}")
    response = connection.getresponse()
    body = response.read().decode()
    connection.close()
    if response.status != 200:
        raise RuntimeError(body)
    return body


class Server:
    """Replaces kazoo's ManagedZooKeeper."""

    def __init__(self):
        self.port = control("port")
        self.address = f"127.0.0.1:{self.port}"
        self.running = False

    def run(self):
        control("start", port=self.port, directory=os.environ["DATA_DIRECTORY"])
        self.running = True

    def stop(self):
        self.running = False
        control("kill", port=self.port)


class Cluster(list):
    """Replaces kazoo's ZookeeperCluster."""

    def start(self):
        self[0].run()

    def terminate(self):
        """Called after each test class. The server keeps running, since each test has its own chroot."""

    def get_logs(self):
        return []


cluster = Cluster([Server()])
harness.get_global_cluster = lambda: cluster
names = {}
reports = []


def pytest_addoption(parser):
    parser.addoption("--test", action="append", default=[])


def pytest_collection_modifyitems(config, items):
    chosen = []
    for item in items:
        if not issubclass(item.cls, harness.KazooTestHarness):
            continue
        name = names[item] = f"{item.path.stem}.{item.cls.__name__}#{item.name}"
        if config.option.collectonly:
            print("\nTEST", name, file=sys.__stdout__, flush=True)
        if name in config.option.test:
            chosen.append(item)
    items[:] = chosen


def pytest_runtest_logreport(report):
    reports.append(report)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    # The timer repeats, because after a failure some tests wait forever in their teardown as well.
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"timed out after {TIMEOUT_SECONDS} s"))
    signal.setitimer(signal.ITIMER_REAL, TIMEOUT_SECONDS, TIMEOUT_SECONDS)
    yield
    signal.setitimer(signal.ITIMER_REAL, 0)
    seconds = sum(report.duration for report in reports)
    problems = " ".join(report.longreprtext or report.outcome for report in reports if not report.passed)
    print("\nRESULT", names[item], seconds, *problems[-1500:].split(), file=sys.__stdout__, flush=True)
    reports.clear()
