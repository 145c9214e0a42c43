"""Notes the result of each test, and changes nothing. In a part, the notes also hold what the replay needs."""

import pytest

from meshwork_notes import ORDERS, is_worker, note, place_of, unit_of

PLACE = "meshwork_place"
OWN_ARGUMENTS = ("-p", "meshwork_loader")


def pytest_addoption(parser, pluginmanager):
    pluginmanager.register(RerunOptions(parser), "meshwork_rerun_options")


def pytest_configure(config):
    # pytest-xdist passes the reports of its workers to the main process.
    if not is_worker(config):
        config.pluginmanager.register(Observer(config), "meshwork_observer")


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report(collector):
    outcome = yield
    if outcome.excinfo is None and not outcome.get_result().passed:
        setattr(outcome.get_result(), PLACE, place_of(collector))


@pytest.hookimpl(trylast=True)
def pytest_collection_finish(session):
    # A report is made while the test's own patches are in force, so its place is worked out before.
    for item in session.items:
        setattr(item, PLACE, place_of(item))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    outcome = yield
    if outcome.excinfo is None:
        setattr(outcome.get_result(), PLACE, getattr(item, PLACE, None))


class RerunOptions:
    """Notes the call's arguments without its paths, so that one test can be run with the same options."""

    def __init__(self, parser):
        self.parser = parser

    def pytest_sessionstart(self, session):
        config = session.config
        args = [str(word) for word in config.invocation_params.args[len(OWN_ARGUMENTS) :]]
        paths = set(config.option.file_or_dir or ())
        words = [word for at, word in enumerate(args) if word != "--" and not self.is_path(args, at, paths)]
        # One test alone would not reach a threshold of coverage.
        note("began", options=[*words, "--no-cov"] if config.pluginmanager.has_plugin("_cov") else words)

    def is_path(self, args, at, paths):
        """A word that names a path may also be the value of an option, as in `--cov src src`."""
        word = args[at]
        if word not in paths or args.count(word) == 1:
            return word in paths
        return word in self.parser.parse_known_args(args[max(at - 1, 0) : at + 1]).file_or_dir


class Observer:
    def __init__(self, config):
        self.config = config

    def take_place(self, report):
        """Removes the place from the report, since other plugins write all attributes of a report to their files."""
        place = vars(report).pop(PLACE, None)
        if place is not None:
            return place
        file, _, name = report.nodeid.partition("::")
        return unit_of(self.config.rootpath / file), name

    def serialized(self, report):
        if not ORDERS.get("is_replayed"):
            return None
        data = self.config.hook.pytest_report_to_serializable(config=self.config, report=report)
        # This is the worker of pytest-xdist, which the replay does not have.
        data.pop("node", None)
        return data

    def observe(self, report, phase):
        unit, name = self.take_place(report)
        # The terminal's reporter turns a pass into a failure if a subtest has failed.
        yield
        note(
            "result",
            unit=unit,
            name=name,
            phase="subtest" if hasattr(report, "context") else phase,
            outcome=report.outcome,
            seconds=getattr(report, "duration", 0),
            message=report.longreprtext if report.failed else "",
            data=self.serialized(report),
        )

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_collectreport(self, report):
        if report.passed:
            yield
        else:
            yield from self.observe(report, "collect")

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_logreport(self, report):
        yield from self.observe(report, report.when)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session, exitstatus):
        yield
        is_interrupted = exitstatus == pytest.ExitCode.INTERRUPTED
        note("ended", has_stopped_early=bool(session.shouldfail or session.shouldstop or is_interrupted))
