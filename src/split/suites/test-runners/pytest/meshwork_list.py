"""Collects the tests of a call without running any, and notes them with the settings that pytest has resolved."""

import dis
import hashlib
import inspect
import os

import pytest

from meshwork_guard import Guard, keep_cache_in_memory, leave_results_to_the_replay
from meshwork_notes import (
    OWN_FOLDER,
    allow_empty_coverage,
    functions_by_unit,
    is_project_file,
    note,
    package_of,
    place_of,
    plugins_of,
    refuse,
    running_coverage,
    unit_of,
)

# With these options the call waits for its user, runs no test, or depends on the run before.
WHOLE_OPTIONS = {
    "usepdb": "--pdb",
    "trace": "--trace",
    "looponfail": "--looponfail",
    "collectonly": "--collect-only",
    "setuponly": "--setup-only",
    "setupplan": "--setup-plan",
    "lf": "--last-failed",
    "stepwise": "--stepwise",
    "stepwise_skip": "--stepwise-skip",
    "stepwise_reset": "--stepwise-reset",
    "basetemp": "--basetemp",
    "pastebin": "--pastebin",
}
JUNIT_FIXTURES = {"record_testsuite_property", "record_xml_attribute"}
# pytest's own plugins reorder tests only to save time.
REORDERING_BUILTINS = ("funcmanage", "lfplugin", "nfplugin")

# pytest calls these once, and they end after the last test.
HOOKS_AFTER_ALL = ("pytest_sessionfinish", "pytest_runtestloop", "pytest_terminal_summary", "pytest_unconfigure")
# pytest-xdist passes this hook what a worker has gathered.
HOOK_AFTER_WORKER = "pytest_testnodedown"
# These hooks can tell the last test by their argument `nextitem`.
HOOKS_WITH_NEXT_ITEM = ("pytest_runtest_protocol", "pytest_runtest_teardown")


class Listing:
    def __init__(self, args, has_cov_plugin):
        self.args = [str(word) for word in args]
        self.has_cov_plugin = has_cov_plugin
        self.has_junit = False
        # All items, in the order in which they were collected.
        self.collected = []
        self.files = set()
        self.skipped_collectors = []
        self.deselected = []

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_cmdline_main(self, config):
        for name, option in WHOLE_OPTIONS.items():
            if getattr(config.option, name, None):
                refuse(f"`{option}` needs all tests in one process")
        self.has_junit = bool(getattr(config.option, "xmlpath", None))
        config.option.collectonly = True
        leave_results_to_the_replay(config)
        yield

    def pytest_sessionstart(self, session):
        keep_cache_in_memory(session.config)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_make_collect_report(self, collector):
        report = (yield).get_result()
        unit, name = place_of(collector)
        if report.failed:
            note("refused", why=f"pytest can't collect {unit}")
        elif report.skipped:
            self.skipped_collectors.append((unit, name))
        elif isinstance(collector, pytest.File):
            self.files.add(unit)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(self, items):
        self.collected = list(items)
        yield

    def pytest_deselected(self, items):
        self.deselected.extend(item.nodeid for item in items)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        config = session.config
        units = self.units_of(session.items)
        workers = len(getattr(config.option, "tx", None) or [])
        is_parallel = workers > 0
        note(
            "listed",
            units=list(units.values()),
            files_without_tests=sorted(self.files - set(units)),
            plugins=plugins_of(config),
            settings=settings_of(config, self.args),
            workers=max(1, workers),
            hook_after_all=hook_after_all(session, is_parallel),
            # The main process of pytest-xdist is not told which tests its workers deselect.
            deselected=[] if is_parallel else self.deselected,
            has_coverage=self.has_cov_plugin or running_coverage() is not None,
        )
        if self.has_junit and any(JUNIT_FIXTURES.intersection(fixtures_of(item)) for item in session.items):
            note("refused", why="its tests write into the JUnit report themselves")
        if self.is_ordered_across_files(session):
            note("refused", why="a plugin or conftest.py orders its tests across files")
        return True

    def units_of(self, items):
        functions = functions_by_unit(items)
        units = {unit: {"id": unit, "functions": names, "skips": []} for unit, names in functions.items()}
        for unit, name in [*self.skipped_collectors, *map(place_of, filter(is_skipped_by_mark, items))]:
            units.setdefault(unit, {"id": unit, "functions": [], "skips": []})["skips"].append(name)
        return units

    def is_ordered_across_files(self, session):
        """The order that a plugin wants may happen to be that of the files, so it is also shown the files in reverse."""
        plugins = session.config.pluginmanager
        left_out = [self, *filter(None, map(plugins.get_plugin, REORDERING_BUILTINS))]
        modify = plugins.subset_hook_caller("pytest_collection_modifyitems", remove_plugins=left_out)
        selected = set(map(id, session.items))
        forward = [item for item in self.collected if id(item) in selected]
        for given in (forward, forward[::-1]):
            items = list(given)
            modify(session=session, config=session.config, items=items)
            kept = set(map(id, items))
            if [item.path for item in items] != [item.path for item in given if id(item) in kept]:
                return True
        return False


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_load_initial_conftests(early_config, args):
    options = early_config.known_args_namespace
    has_cov_plugin = bool(getattr(options, "cov_source", None)) and not options.no_cov
    check_coverage_run(has_cov_plugin)
    options.no_cov = True
    Guard().begin(early_config, args)
    early_config.pluginmanager.register(Listing(args, has_cov_plugin), "meshwork_listing")
    yield


def check_coverage_run(has_cov_plugin):
    coverage = running_coverage()
    if coverage is None:
        return
    if has_cov_plugin:
        refuse("both coverage.py and pytest-cov measure it")
    if not os.path.abspath(coverage.get_option("run:data_file")).startswith(OWN_FOLDER):
        refuse("each part would write the data file that `coverage run` is given")
    allow_empty_coverage()


def hook_after_all(session, is_parallel):
    """Names a hook that may judge what the tests have left in memory. The replay has only their reports to give it."""
    hooks = session.config.hook
    after_all = (*HOOKS_AFTER_ALL, HOOK_AFTER_WORKER) if is_parallel else HOOKS_AFTER_ALL
    for name in (*after_all, *HOOKS_WITH_NEXT_ITEM):
        for function in implementations_of(hooks, name):
            code = function.__code__
            if is_project_file(code.co_filename) and (name in after_all or uses_variable(code, "nextitem")):
                return f"{name} in {unit_of(code.co_filename)}"
    # An installed plugin does not know the project. Tests reach its memory through its fixtures.
    packages_in_use = packages_of_fixtures(session.items) - {"_pytest"}
    for function in implementations_of(hooks, "pytest_sessionfinish"):
        if package_of(function.__globals__) in packages_in_use:
            return f"the plugin {package_of(function.__globals__)}"
    return None


def implementations_of(hooks, name):
    return [inspect.unwrap(one.function) for one in getattr(hooks, name).get_hookimpls()]


def uses_variable(code, name):
    return any(name in operands_of(instruction) for instruction in dis.get_instructions(code))


def operands_of(instruction):
    # Since Python 3.13, one instruction may load two variables.
    return instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)


def packages_of_fixtures(items):
    infos = filter(None, (getattr(item, "_fixtureinfo", None) for item in items))
    fixtures = {fixture for info in infos for chain in info.name2fixturedefs.values() for fixture in chain}
    return {fixture.func.__module__.partition(".")[0] for fixture in fixtures}


def fixtures_of(item):
    return getattr(item, "fixturenames", ())


def is_skipped_by_mark(item):
    """If pytest can't tell, the test is not known to be skipped here, which costs at most one more run of its file."""
    try:
        from _pytest.skipping import evaluate_skip_marks, evaluate_xfail_marks

        return bool(evaluate_skip_marks(item) or evaluate_xfail_marks(item))
    except (Exception, pytest.fail.Exception):
        return False


def settings_of(config, args):
    versions = sorted(f"{dist.project_name} {dist.version}" for _, dist in config.pluginmanager.list_plugin_distinfo())
    modules = [getattr(plugin, "__file__", None) or "" for plugin in config.pluginmanager.get_plugins()]
    files = sorted(path for path in modules if os.path.basename(path) == "conftest.py")
    digest = hashlib.sha256(repr([pytest.__version__, versions, args]).encode())
    for path in files if config.inipath is None else [config.inipath, *files]:
        with open(path, "rb") as file:
            digest.update(file.read())
    return digest.hexdigest()
