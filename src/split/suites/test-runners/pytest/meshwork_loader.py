"""Loads meshwork's plugins so that coverage.py does not measure them. Their folder is gone when it reports."""

import json
import os
import sys
import types

FOLDER = os.path.dirname(os.path.abspath(__file__))


def pytest_addoption(pluginmanager):
    with open(os.path.join(FOLDER, "orders.json"), encoding="utf-8") as file:
        orders = json.load(file)
    load("meshwork_notes", ORDERS=orders, OWN_FOLDER=os.path.dirname(FOLDER))
    load("meshwork_guard")
    for name in orders["modules"]:
        pluginmanager.register(load(name), name)
    # `coverage run` has measured this file itself. pytest-cov begins later.
    coverage = sys.modules["meshwork_notes"].running_coverage()
    if coverage is not None:
        getattr(coverage._collector, "data", {}).pop(os.path.realpath(__file__), None)


def load(name, **given):
    module = sys.modules[name] = types.ModuleType(name)
    vars(module).update(given)
    with open(os.path.join(FOLDER, f"{name}.py"), encoding="utf-8") as file:
        # coverage.py leaves out code whose file name is in angle brackets.
        exec(compile(file.read(), f"<{name}>", "exec"), vars(module))
    return module
