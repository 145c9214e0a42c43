"""Plays the reports of all parts to a pytest that has the call's own arguments, and that collects and runs nothing.

So pytest itself prints the summary, writes its JUnit file and its list of failures, and reports the merged coverage.
"""

import contextlib
import os
import sys
import types

import pytest
from _pytest import timing

from meshwork_guard import Allowed, Guard
from meshwork_notes import ORDERS, allow_empty_coverage, note, refuse, running_coverage

STDOUT = 1


class QuietGuard(Guard):
    def stop(self, why):
        """The user sees what the replay prints, and would take a traceback for a crash."""
        refuse(why)


guard = QuietGuard()
# The parts have shown their headers and their progress, so stdout is shut until the summary begins.
silence = contextlib.ExitStack()


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_load_initial_conftests(early_config, args):
    turn_off_workers(early_config.known_args_namespace)
    guard.allowed = Allowed.ALL_FILES
    guard.begin(early_config, args)
    yield


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_cmdline_main(config):
    turn_off_workers(config.option)
    yield


def turn_off_workers(options):
    if hasattr(options, "numprocesses"):
        vars(options).update(numprocesses=0, dist="no", distload=False, tx=[])


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_sessionstart():
    silence.enter_context(stdout_shut())
    with clocks_set_back(ORDERS["seconds"]):
        yield


@contextlib.contextmanager
def stdout_shut():
    sys.stdout.flush()
    saved = os.dup(STDOUT)
    with open(os.devnull, "wb") as nowhere:
        os.dup2(nowhere.fileno(), STDOUT)
    yield
    sys.stdout.flush()
    os.dup2(saved, STDOUT)
    os.close(saved)


@contextlib.contextmanager
def clocks_set_back(seconds):
    """pytest then tells the duration of the split run, and not that of the replay."""
    time = timing.time
    perf_counter = timing.perf_counter
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(timing, "time", lambda: time() - seconds)
        patch.setattr(timing, "perf_counter", lambda: perf_counter() - seconds)
        yield


@pytest.hookimpl(tryfirst=True)
def pytest_collection(session):
    session.items = []
    session.testscollected = ORDERS["tests"]
    return True


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    count_deselected(session.config)
    for data in ORDERS["reports"]:
        replay(session.config, data)
    if ORDERS["coverage_files"]:
        merge_coverage(ORDERS["coverage_files"])
    return True


def count_deselected(config):
    """Only the terminal's reporter is told, since other plugins expect real tests."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is not None and ORDERS["deselected"]:
        reporter.pytest_deselected([types.SimpleNamespace(nodeid=nodeid) for nodeid in ORDERS["deselected"]])


def replay(config, data):
    hook = config.hook
    report = hook.pytest_report_from_serializable(config=config, data=data)
    # JSON has turned these tuples into lists.
    for name in ("longrepr", "location"):
        if isinstance(vars(report).get(name), list):
            setattr(report, name, tuple(getattr(report, name)))
    if isinstance(report, pytest.CollectReport):
        hook.pytest_collectreport(report=report)
        return
    if report.when == "setup":
        hook.pytest_runtest_logstart(nodeid=report.nodeid, location=report.location)
    hook.pytest_runtest_logreport(report=report)
    if report.when == "teardown":
        hook.pytest_runtest_logfinish(nodeid=report.nodeid, location=report.location)


def merge_coverage(files):
    """Adds the parts' data to that of this process, which pytest-cov or `coverage run` then saves in its usual way."""
    from coverage import CoverageData

    allow_empty_coverage()
    coverage = running_coverage()
    coverage.stop()
    merged = coverage.get_data()
    for file in files:
        part = CoverageData(file)
        part.read()
        merged.update(part)
    guard.exempt_path(merged.data_filename())


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_sessionfinish(session, exitstatus):
    silence.close()
    # No test has used a snapshot in this process, so a plugin may take them all for unused.
    guard.allowed = Allowed.OWN_FILES
    if getattr(session.config.option, "xmlpath", None):
        guard.exempt_path(session.config.option.xmlpath)
    outcome = yield
    if outcome.excinfo is None:
        note("replayed", exit_code=int(exitstatus))
