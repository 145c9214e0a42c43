"""Limits a run of pytest to the files of one part. The call's own arguments stay as they are."""

import os

import pytest

from meshwork_guard import Allowed, Guard, keep_cache_in_memory, leave_results_to_the_replay
from meshwork_notes import ORDERS, OWN_FOLDER, allow_empty_coverage, functions_by_unit, note, plugins_of, unit_of

FILES = set(ORDERS["files"])
guard = Guard()


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_load_initial_conftests(early_config, args):
    check_plugins(early_config)
    # pytest-cov only measures here. The replay reports, and checks the threshold.
    options = early_config.known_args_namespace
    options.cov_report = {"": None}
    options.cov_fail_under = 0
    guard.begin(early_config, args)
    yield


def check_plugins(config):
    """With other plugins, tests may pass or fail for reasons of that node alone."""
    found = set(plugins_of(config))
    lacking = sorted(set(ORDERS["plugins"]) - found)
    extra = sorted(found - set(ORDERS["plugins"]))
    if lacking or extra:
        with open(os.path.join(OWN_FOLDER, "out", "unfit"), "w", encoding="utf-8") as file:
            file.write(f"it lacks {', '.join(lacking)}" if lacking else f"its pytest also loads {', '.join(extra)}")
        os._exit(pytest.ExitCode.USAGE_ERROR)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_cmdline_main(config):
    leave_results_to_the_replay(config)
    if "workers" in ORDERS and getattr(config.option, "numprocesses", None):
        config.option.numprocesses = ORDERS["workers"]
    yield


@pytest.hookimpl(trylast=True)
def pytest_sessionstart(session):
    keep_cache_in_memory(session.config)
    allow_empty_coverage()


def pytest_ignore_collect(collection_path):
    # pytest 7 reaches the files of a package through its __init__.py.
    is_foreign = collection_path.name != "__init__.py" and unit_of(collection_path) not in FILES
    return True if is_foreign and collection_path.is_file() else None


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_collection_modifyitems(items):
    """pytest collects a file that an argument names in any case. Plugins must not take its tests for deselected."""
    items[:] = [item for item in items if unit_of(item.path) in FILES]
    yield


def pytest_collection_finish(session):
    note("collected", functions=list(functions_by_unit(session.items).items()))


@pytest.hookimpl(hookwrapper=True, trylast=True)
def pytest_runtestloop():
    with guard.allowing(Allowed.ALL_FILES):
        yield


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_teardown(nextitem):
    with guard.allowing(Allowed.FRESH_FILES if nextitem is None else Allowed.ALL_FILES):
        yield


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_logreport():
    """The replay calls this hook for each report once more."""
    with guard.allowing(Allowed.OWN_FILES):
        yield


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session):
    # A part may hold only files that skip themselves.
    if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        session.exitstatus = pytest.ExitCode.OK
    leave_summary_to_the_replay(session.config)


def leave_summary_to_the_replay(config):
    """Warnings and the summaries of other plugins are still printed, since only this process has them."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None:
        return
    config.option.tbstyle = "no"
    config.option.durations = None
    reporter.reportchars = "w" if reporter.hasopt("w") else ""
    reporter.summary_stats = lambda: None
