"""Lets a part that is late hand back the files that it has not begun. See `Schedule` in test-runner.ts."""

import time

import pytest

from meshwork_notes import ORDERS, is_worker, note, unit_of

MS_PER_SECOND = 1000


def pytest_configure(config):
    # A worker of pytest-xdist shares its files with the others. And after a failure under `-x`, no part may start.
    if not is_worker(config) and not config.option.maxfail:
        config.pluginmanager.register(HandBack(ORDERS["schedule"]), "meshwork_hand_back")


class HandBack:
    def __init__(self, schedule):
        # Tests replace the clock, also in the globals of other modules.
        self.clock = time.monotonic
        self.due = self.clock() + schedule["dueMs"] / MS_PER_SECOND
        self.late_cost_ms = schedule["lateCostMs"]
        # The files that only have to be imported come last, and have no cost.
        self.costs_ms = dict(zip(ORDERS["files"], schedule["costsMs"]))
        # The unit of each file that has not begun, by its path.
        self.waiting = {}

    def pytest_collection_finish(self, session):
        self.waiting = {item.path: unit_of(item.path) for item in session.items}

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_protocol(self, item, nextitem):
        yield
        if nextitem is None:
            return
        # Fixtures have been kept for the next test, so its file counts as begun.
        for begun in (item, nextitem):
            self.waiting.pop(begun.path, None)
        if self.waiting and self.clock() >= self.due:
            self.hand_back_if_late(item.session)

    def hand_back_if_late(self, session):
        """pytest then takes an earlier test for the last one, and ends the session in its usual way."""
        waiting, self.waiting = self.waiting, {}
        if sum(self.costs_ms.get(unit, 0) for unit in waiting.values()) < self.late_cost_ms:
            return
        session.items[:] = [item for item in session.items if item.path not in waiting]
        session.testscollected = len(session.items)
        note("handed back", units=list(waiting.values()))
