"""Notes where a part's result may rest on what the tests of other parts would have left in memory.

That is so if a plugin skips a test while it runs, and if the end of the session, or of a fixture that several files
share, decides anything.
"""

import ast
import dis
import os
import sys
import traceback

import pytest

from meshwork_notes import is_project_file, note, package_of, unit_of

SCOPES_ACROSS_FILES = ("session", "package")
# Code without any of these only cleans up. It does the same whatever the tests have done.
DECISIONS = (ast.Assert, ast.Raise, ast.If, ast.IfExp, ast.While, ast.BoolOp, ast.Compare, getattr(ast, "Match", ast.If))
# Nearly all code of libraries branches. Their assertions, as in unittest.mock or numpy.testing, name one of these errors.
ASSERTION_ERRORS = {"AssertionError", "failureException"}
OWN_PACKAGES = ("_pytest", "pytest", "pluggy")


def pytest_configure(config):
    # The workers of pytest-xdist are watched, too, since `--dist loadgroup` gives one of them the tests of several files.
    config.pluginmanager.register(SkipWatch(config.pluginmanager), "meshwork_skip_watch")
    config.pluginmanager.register(EndWatch(), "meshwork_end_watch")


class SkipWatch:
    def __init__(self, plugins):
        self.plugins = plugins
        self.marked_to_skip = set()

    @pytest.hookimpl(trylast=True)
    def pytest_collection_finish(self, session):
        self.marked_to_skip = {id(item) for item in session.items if item.get_closest_marker("skip")}

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item, call):
        outcome = yield
        if outcome.excinfo is not None or not outcome.get_result().skipped:
            return
        plugin = self.plugin_that_skipped(item, call.excinfo)
        if plugin is not None:
            note("skip by plugin", plugin=plugin, unit=unit_of(item.path))

    def plugin_that_skipped(self, item, excinfo):
        if item.get_closest_marker("skip") and id(item) not in self.marked_to_skip:
            return "a plugin"
        if excinfo is None or not excinfo.errisinstance((pytest.skip.Exception, pytest.xfail.Exception)):
            return None
        for frame in callers_of_skip(excinfo.tb):
            file = frame.f_code.co_filename
            if file == str(item.path):
                return None
            if is_project_file(file) and file in self.plugin_files():
                return unit_of(file)
            if not is_project_file(file) and package_of(frame.f_globals) in self.plugin_packages():
                return package_of(frame.f_globals)
        return None

    def plugin_files(self):
        return {getattr(plugin, "__file__", None) for plugin in self.plugins.get_plugins()}

    def plugin_packages(self):
        return {getattr(plugin, "__name__", "").partition(".")[0] for plugin in self.plugins.get_plugins()}


def callers_of_skip(tb):
    """The frames that led to the skip, the innermost first, up to where pytest had called them."""
    frames = [frame for frame, _ in traceback.walk_tb(tb)]
    while frames and frames[-1].f_globals.get("__name__") == "_pytest.outcomes":
        # What is installed does not depend on other tests.
        if frames.pop().f_code.co_name == "importorskip":
            return
    while frames and package_of(frames[-1].f_globals) not in OWN_PACKAGES:
        yield frames.pop()


class EndWatch:
    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        if fixturedef.scope not in SCOPES_ACROSS_FILES:
            yield
            return
        # Finalizers run last to first, so these two stand around those of the fixture.
        end = SharedEnd(f"the end of the fixture {fixturedef.argname}")
        fixturedef.addfinalizer(end.stop_watching)
        yield
        fixturedef.addfinalizer(end.watch)

    def pytest_sessionstart(self, session):
        add_finalizer = session.addfinalizer

        def add_watched_finalizer(finalizer):
            # By its own finalizers pytest ends the fixtures, which are watched one by one.
            is_of_pytest = package_of(sys._getframe(1).f_globals) in OWN_PACKAGES
            if is_of_pytest:
                add_finalizer(finalizer)
                return
            end = SharedEnd("a finalizer of the session")
            for step in (end.stop_watching, finalizer, end.watch):
                add_finalizer(step)

        session.addfinalizer = add_watched_finalizer


class SharedEnd:
    """Code that runs once the tests of several files have ended."""

    def __init__(self, name):
        self.name = name
        self.profiler = None
        # For each function that has run, the line at which it began or went on.
        self.entered = {}

    def watch(self):
        self.profiler = sys.getprofile()
        sys.setprofile(self.on_event)

    def on_event(self, frame, event, _):
        if event == "call":
            self.entered.setdefault(frame.f_code, frame.f_lineno or 0)

    def stop_watching(self):
        sys.setprofile(self.profiler)
        if any(may_judge(code, line) for code, line in self.entered.items()):
            note("shared memory", hook=self.name)


def may_judge(code, first_line):
    if is_project_file(code.co_filename):
        return may_decide(code, first_line)
    return not ASSERTION_ERRORS.isdisjoint(code.co_names)


def may_decide(code, first_line):
    try:
        with open(code.co_filename, "rb") as file:
            tree = ast.parse(file.read(), os.path.basename(code.co_filename))
    except (OSError, SyntaxError, ValueError):
        return True
    lines = {line for _, line in dis.findlinestarts(code) if line is not None and line >= first_line}
    return any(isinstance(node, DECISIONS) and node.lineno in lines for node in ast.walk(tree))
