"""Keeps a pytest that sees only some of the tests from changing the user's files.

A test may write what it likes, since it runs once. Plugins and conftest.py run in every part, and each takes its part
for the whole suite: it would overwrite the report of another part, or delete that part's snapshots as unused. So outside
of tests such a change is stopped before it happens, and noted, and the call then runs whole.
"""

import contextlib
import enum
import os
import sys
import tempfile
import time
from os import lstat
from os.path import abspath
from threading import get_ident

from meshwork_notes import OWN_FOLDER, START_FOLDER, note, unit_of

WRITING_FLAGS = os.O_WRONLY | os.O_RDWR
# Any number of processes may fill these at once.
CACHE_NAMES = {"__pycache__", ".hypothesis"}
NO_DIR_FD = (None, -1)


class Allowed(enum.Enum):
    ALL_FILES = enum.auto()
    # While fixtures of the session end, they may clean up what this run has written.
    FRESH_FILES = enum.auto()
    # The files that tests of this process have created.
    OWN_FILES = enum.auto()


def is_within(path, folder):
    return path == folder or path.startswith(folder.rstrip(os.sep) + os.sep)


def changed_ns(path):
    """When the file was last written; None if there is none."""
    try:
        return lstat(path).st_mtime_ns
    except (OSError, ValueError):
        return None


def changed_paths(event, args):
    """The paths that an audit event of Python is about to write, and those that it is about to remove."""
    if event == "open":
        return [args[0]] if args[2] & WRITING_FLAGS else [], []
    if event == "sqlite3.connect":
        return [] if str(args[0]).startswith((":", "file:")) else [args[0]], []
    if event == "os.rename":
        return [args[1]], [args[0]]
    if event == "os.truncate":
        return [args[0]], []
    # Within shutil.rmtree, which has an event of its own, names are relative to an open folder.
    if event == "shutil.rmtree" or (event == "os.remove" and args[1] in NO_DIR_FD):
        return [], [args[0]]
    return [], []


class Guard:
    EVENTS = {"open", "sqlite3.connect", "os.rename", "os.truncate", "os.remove", "shutil.rmtree", "os.mkdir"}

    def __init__(self):
        self.allowed = Allowed.OWN_FILES
        self.guarded = []
        self.exempt = [OWN_FOLDER, "/dev"]
        self.created = set()
        self.began_ns = time.time_ns()
        self.thread = get_ident()

    def begin(self, config, args):
        """Guards the project, and whatever an argument names, such as `--report-log=/tmp/log`."""
        named = [abspath(str(word).rpartition("=")[2]) for word in args]
        self.guarded = [START_FOLDER, str(config.rootpath), *named]
        temporary = abspath(tempfile.gettempdir())
        if not is_within(START_FOLDER, temporary) and any(is_within(temporary, path) for path in self.guarded):
            self.exempt.append(temporary)
        if config.pluginmanager.has_plugin("cacheprovider"):
            self.exempt_path(os.path.join(config.rootpath, expanded(config.getini("cache_dir"))))
        sys.addaudithook(lambda event, args: self.check(event, args) if event in self.EVENTS else None)

    def exempt_path(self, path):
        self.exempt.append(abspath(expanded(path)))

    @contextlib.contextmanager
    def allowing(self, allowed):
        before = self.allowed
        self.allowed = allowed
        try:
            yield
        finally:
            self.allowed = before

    def check(self, event, args):
        if event == "os.mkdir":
            return self.note_created(self.guarded_among(args[:1]))
        written, removed = map(self.guarded_among, changed_paths(event, args))
        # Other threads belong to tests, and go on while a hook reports one.
        if self.allowed is Allowed.ALL_FILES or get_ident() != self.thread:
            return self.note_created(written)
        for path in written + [path for path in removed if changed_ns(path) is not None]:
            if not self.may_change(path):
                name = unit_of(path) if is_within(path, START_FOLDER) else path
                self.stop(f"pytest or a plugin changes {name} outside of any test, as each part would")

    def stop(self, why):
        """Raises an error instead of ending the process, so that the fixtures that are still open can end."""
        note("refused", why=why)
        raise PermissionError(why)

    def guarded_among(self, paths):
        absolute = [abspath(os.fsdecode(path)) for path in paths if not isinstance(path, int)]
        return [path for path in absolute if self.is_guarded(path)]

    def is_guarded(self, path):
        if any(is_within(path, folder) for folder in self.exempt) or is_cache(path):
            return False
        return any(is_within(path, folder) for folder in self.guarded)

    def note_created(self, paths):
        if self.allowed is Allowed.ALL_FILES:
            self.created.update(path for path in paths if changed_ns(path) is None)

    def may_change(self, path):
        if path in self.created:
            return True
        return self.allowed is Allowed.FRESH_FILES and self.is_missing_or_fresh(path)

    def is_missing_or_fresh(self, path):
        return (changed_ns(path) or self.began_ns) >= self.began_ns


def expanded(path):
    return os.path.expanduser(os.path.expandvars(path))


def is_cache(path):
    # Python may keep its bytecode below PYTHONPYCACHEPREFIX, and pytest builds its cache folder under another name.
    names = path.split(os.sep)
    return ".pyc" in names[-1] or any(name in CACHE_NAMES or name.startswith("pytest-cache-files-") for name in names)


def leave_results_to_the_replay(config):
    """Turns off pytest's own files of results. Only the replay, which sees all results, writes them."""
    config.option.xmlpath = None
    config.option.cacheclear = False


def keep_cache_in_memory(config):
    """Otherwise each part would store its own failures as those that `--last-failed` runs."""
    cache = getattr(config, "cache", None)
    if cache is None:
        return
    get_stored = cache.get
    values = {}
    cache.get = lambda key, default: values[key] if key in values else get_stored(key, default)
    cache.set = values.__setitem__
