"""Hands pytest's call to meshwork during a split run.

pytest finds this plugin by an entry point in PYTHONPATH. Unlike PYTEST_PLUGINS, that breaks nothing if a script
replaces PYTHONPATH. Every pytest of the run loads this file, so its syntax suits old versions of Python, too.
"""

import os
import sys

import pytest

SESSION = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
CALL = os.path.join(SESSION, "call")
PYTHON_MIN = (3, 8)
PYTEST_MIN = (7, 0)
SCRIPT_NAMES = ("pytest", "py.test", "pytest-3", "py.test-3")
# With any other package on the stack, such as a debugger or a profiler, the process is more than a run of tests.
PACKAGES_OF_A_PLAIN_START = ("__main__", "runpy", "coverage", "pytest", "_pytest", "pluggy", __name__)


def pytest_addoption():
    """This is the first hook: no conftest.py has run, and no plugin has changed the environment or a file."""
    folders = os.environ.get("PATH", "").split(os.pathsep)
    if SESSION not in folders or not os.path.exists(CALL):
        return
    program = program_of_this_process() if can_hand_over() else None
    if program is None:
        # Catchers act only with the session in the PATH, so this leaves alone the runners that the tests start.
        os.environ["PATH"] = os.pathsep.join(folder for folder in folders if folder != SESSION)
        hide_from_coverage()
        return
    os.environ.pop("PYTEST_VERSION", None)
    os.environ.pop("COVERAGE_RUN", None)
    os.environ["MW_LOADER_VARIABLES"] = copy_of_loader_variables()
    # The process is replaced, so that `coverage run` does not save its empty data over that of the tests.
    os.execv(CALL, [CALL, "pytest", str(len(program))] + program + sys.argv[1:])


def copy_of_loader_variables():
    """macOS removes these when it starts a shell script, which restores them from this copy."""
    from shlex import quote

    names = [name for name in os.environ if name.startswith("DYLD_") and name.isidentifier()]
    return " ".join(quote(name + "=" + os.environ[name]) for name in names)


def hide_from_coverage():
    """`coverage run` has measured this file, and `coverage report` would fail once it is gone."""
    current = getattr(getattr(sys.modules.get("coverage"), "Coverage", None), "current", lambda: None)()
    if current is not None:
        getattr(current._collector, "data", {}).pop(os.path.realpath(__file__), None)


def can_hand_over():
    if sys.version_info < PYTHON_MIN or getattr(pytest, "version_tuple", ()) < PYTEST_MIN:
        return False
    if "PYTEST_CURRENT_TEST" in os.environ:
        return False
    frames = list(calling_frames())
    # A program that calls pytest.main() goes on afterwards.
    is_command = any(frame.f_code.co_name in ("console_main", "_console_main") for frame in frames)
    return is_command and all(package_of(frame) in PACKAGES_OF_A_PLAIN_START for frame in frames)


def calling_frames():
    frame = sys._getframe()
    while frame is not None:
        yield frame
        frame = frame.f_back


def package_of(frame):
    spec = frame.f_globals.get("__spec__")
    return (frame.f_globals.get("__name__", "") if spec is None else spec.name).partition(".")[0]


def program_of_this_process():
    """The words before pytest's own arguments, or None if they don't end in pytest."""
    command_line = original_command_line()
    count = len(command_line) - len(sys.argv[1:])
    words = command_line[:count]
    if command_line[count:] != sys.argv[1:] or count < 2:
        return None
    if words[-1] != "-mpytest" and os.path.basename(words[-1]) not in SCRIPT_NAMES:
        return None
    # A script such as `pytest` or `coverage` lies elsewhere on another node, and names its own interpreter there.
    for at in range(1, count):
        if is_started_by(words[at], words[:at]):
            return [os.path.abspath(words[at])] + words[at + 1 :]
    return [sys.executable] + words[1:]


def original_command_line():
    if hasattr(sys, "orig_argv"):
        return sys.orig_argv
    try:
        import ctypes
    except ImportError:
        return []
    count = ctypes.c_int()
    words = ctypes.POINTER(ctypes.c_wchar_p)()
    ctypes.pythonapi.Py_GetArgcArgv(ctypes.byref(count), ctypes.byref(words))
    return words[: count.value]


def is_started_by(script, interpreter):
    """Whether running the script as a program starts this interpreter with these options."""
    if os.sep not in script or not os.path.isfile(script) or not os.access(script, os.X_OK):
        return False
    with open(script, "rb") as file:
        first_line = os.fsdecode(file.readline()).strip()
    if not first_line.startswith("#!"):
        return False
    # Where a path is too long for a first line, installers write a few lines of sh that start the Python beside them.
    lies_beside = os.path.dirname(os.path.abspath(script)) == os.path.dirname(sys.executable)
    return first_line[2:].split() == interpreter or (lies_beside and len(interpreter) == 1)
