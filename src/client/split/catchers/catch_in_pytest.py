"""Hands pytest's call to meshwork during a split run.

pytest finds this plugin by an entry point in PYTHONPATH. Unlike PYTEST_PLUGINS, that breaks nothing if a script
replaces PYTHONPATH.
"""

import os
import subprocess
import sys

import pytest

CALL = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "call")
SIGNAL_BASE = 128


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config):
    invocation = config.invocation_params
    # A program that passes plugins to pytest.main() expects them to see the tests.
    if invocation.plugins:
        return None
    program = [sys.executable, "-m", "pytest"]
    words = [CALL, "pytest", str(len(program)), *program, *map(str, invocation.args)]
    code = subprocess.call(words, cwd=invocation.dir)
    return code if code >= 0 else SIGNAL_BASE - code
