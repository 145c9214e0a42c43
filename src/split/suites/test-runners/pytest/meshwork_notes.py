"""What meshwork's plugins for pytest share: their orders, and the notes that they leave for the adapter (notes.ts)."""

import os
import sys
from json import dumps

import pytest

# The loader sets these two before this module runs.
ORDERS: dict
OWN_FOLDER: str
START_FOLDER = os.getcwd()

# Tests replace functions of `os` and `json`, and even the whole file system, so all that a note needs is taken now.
NOTES_FD = os.open(os.path.join(OWN_FOLDER, "out", "report"), os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
NOTES = open(NOTES_FD, "ab", buffering=0, closefd=False)


def note(kind, **fields):
    """Each note is one write, since the workers of pytest-xdist append to the same file."""
    NOTES.write((dumps({"kind": kind, **fields}, default=str, skipkeys=True) + "\n").encode())


def refuse(why):
    """Ends a process that has no fixture to end. The reason completes the words "it runs whole: "."""
    note("refused", why=why)
    os._exit(pytest.ExitCode.USAGE_ERROR)


def is_worker(config):
    return hasattr(config, "workerinput")


def unit_of(path):
    return os.path.relpath(path, START_FOLDER)


def is_project_file(path):
    """False for the code of Python itself, of installed packages, and of meshwork, which has no file."""
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(path.split(os.sep))
    is_of_python = path.startswith(os.path.dirname(os.__file__) + os.sep)
    return os.path.isabs(path) and not is_installed and not is_of_python


def package_of(module_globals):
    return module_globals.get("__name__", "").partition(".")[0]


def place_of(node):
    """The file of a test or collector, and its name there. Its id won't do: outside of the rootdir, that has no path."""
    names = []
    for ancestor in node.listchain():
        names = [] if isinstance(ancestor, (pytest.File, pytest.Session)) else [*names, ancestor.name]
    return unit_of(node.path), "::".join(names) if node.getparent(pytest.File) else ""


def functions_by_unit(items):
    """The tests of each file. They are named without their parameters, which may differ from run to run."""
    functions = {}
    for item in items:
        unit, name = place_of(item)
        functions.setdefault(unit, []).append(name.partition("[")[0])
    return functions


def plugins_of(config):
    """The installed packages that have brought a plugin, and the major version of pytest itself."""
    names = {dist.project_name.lower().replace("_", "-") for _, dist in config.pluginmanager.list_plugin_distinfo()}
    return [f"pytest {pytest.version_tuple[0]}", *sorted(names)]


def running_coverage():
    """The object of coverage.py that measures this process, or None."""
    measurer = getattr(sys.modules.get("coverage"), "Coverage", None)
    return None if measurer is None else measurer.current()


def allow_empty_coverage():
    """A process that runs only some tests, or none, need not reach any source. pytest-cov tells its workers the same."""
    coverage = running_coverage()
    if coverage is not None:
        coverage._warn_no_data = False
        coverage._warn_unimported_source = False
