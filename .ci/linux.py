#!/usr/bin/env python3
"""Runs the tests of the standard libraries of Go and Python on Linux and on a simulated machine.

Usage: .ci/linux.py ANATOMY [go:PACKAGE | py:MODULE]...

A test that passes on Linux has to pass in virtual time, unless tests/systems/linux-differences.txt lists it. On Linux,
the tests have a network of their own with only a loopback interface. The results of Linux are kept in target/linux.
"""

import fnmatch
import json
import os
import platform
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
CACHE = ROOT / "target" / "linux" / platform.release()
PYTHON = "/usr/bin/python3"
GO_SUITES = "net net/http os os/exec os/signal time syscall"
PYTHON_SUITES = "socket signal select selectors subprocess asyncio mmap os"
# The tests of one run, and the real seconds that it may take.
BATCH = 200
RUN_LIMIT = 300

SCENARIO = """title = "suite"
world = "machines"
time-zero = 2026-01-01T12:00:00Z
act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+1s" }]
machine = [{ name = "m" }]
check = [{ name = "suite", on = "m", within = "2h", command = %s }]
"""
# With a module, it prints the names of its tests. With further arguments, it runs the tests of these names.
PYTHON_RUNNER = """import faulthandler, sys, unittest, test.support
test.support.use_resources = []
def flat(suite):
    for it in suite:
        yield from flat(it) if isinstance(it, unittest.TestSuite) else [it]
class Result(unittest.TestResult):
    def startTest(self, it):
        print("\\nBEGIN", it.id(), flush=True)
        self.errors, self.failures, self.skipped = [], [], []
        faulthandler.dump_traceback_later(120, exit=True)
    def stopTest(self, it):
        why = [text.strip().split("\\n")[-1] for _, text in self.errors + self.failures + self.skipped]
        print("\\nFAILED" if why else "\\nPASSED", it.id(), *why[:1], flush=True)
tests = {it.id(): it for it in flat(unittest.defaultTestLoader.loadTestsFromName(sys.argv[1]))}
if sys.argv[2:]:
    # The suite frees each finished test. Otherwise the calls that its mocks recorded slow every later collection.
    unittest.TestSuite(tests.pop(name) for name in sys.argv[2:]).run(Result())
else:
    print(*tests)
"""
GO_RUNNER = """for t in %s; do echo BEGIN $t; o=$(%s -test.short -test.v -test.timeout 120s -test.run ^$t\\$ 2>&1)
case $o in *"--- PASS: $t "*) echo PASSED $t;; *) echo FAILED $t $(echo "$o" | grep -m1 -E '_test.go|^panic');; esac
done"""

# The output of a script, and the reason if the run has not ended well.
Output = tuple[str, str]


@dataclass
class Suite:
    program: str
    tests: list[str]
    # Returns the script that runs some tests with a name of the program.
    script: Callable[[str, list[str]], str]


def words(*command: str, cwd: str | None = None) -> list[str]:
    return subprocess.check_output(command, text=True, cwd=cwd).split()


def go_suite(package: str) -> Suite:
    program = str(CACHE / f"{package.replace('/', '-')}.test")
    words("go", "test", "-vet=off", "-c", "-o", program, package)
    [folder] = words("go", "list", "-f", "{{.Dir}}", package)

    def script(name: str, tests: list[str]) -> str:
        return f"cd {shlex.quote(folder)}; " + GO_RUNNER % (" ".join(tests), name)

    return Suite(program, words(program, "-test.list", "^Test", cwd=folder), script)


def python_suite(module: str) -> Suite:
    runner = ["-B", "-c", PYTHON_RUNNER, f"test.test_{module}"]
    return Suite(
        os.path.realpath(PYTHON),
        words(PYTHON, *runner),
        lambda name, tests: shlex.join([name, *runner, *tests]),
    )


def execute(command: list[str], folder: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["timeout", str(RUN_LIMIT), *command],
        cwd=folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        check=False,
    )


def on_linux(suite: Suite, tests: list[str], folder: str) -> Output:
    script = "ip link set lo up; " + suite.script(shlex.quote(suite.program), tests)
    return execute(["unshare", "-rn", "sh", "-c", script], folder).stdout, "hangs"


def simulated(suite: Suite, tests: list[str], folder: str) -> Output:
    scenario, events = Path(folder, "suite.toml"), Path(folder, "events")
    scenario.write_text(SCENARIO % json.dumps(suite.script("suite", tests)))
    command = [os.path.abspath(sys.argv[1]), "run", str(scenario), "--quiet"]
    options = ["--events", str(events), "--program", f"suite={suite.program}"]
    done = execute(command + options, folder)
    lines = events.read_text().splitlines() if events.exists() else []
    output = "\n".join(json.loads(line).get("text", "") for line in lines)
    error = " ".join(done.stderr.split()) if done.returncode > 1 else ""
    return output, error or "hangs, or ends its process"


def results(
    run: Callable[[Suite, list[str], str], Output], suite: Suite, tests: list[str]
) -> dict[str, str | None]:
    """Returns why each test has failed, or None."""
    found: dict[str, str | None] = {}
    size = BATCH
    while batch := [test for test in tests if test not in found][:size]:
        with tempfile.TemporaryDirectory() as folder:
            output, error = run(suite, batch, folder)
        lines = re.findall(r"\b(BEGIN|PASSED|FAILED) (\S+) ?(.*)", output)
        for word, test, why in lines:
            found[test] = {"BEGIN": error, "PASSED": None, "FAILED": why}[word]
        # A run that anatomy refuses has no output, so smaller ones find the test.
        if lines:
            size = min(BATCH, size * 4)
        elif len(batch) > 1:
            size = len(batch) // 8 + 1 if run is simulated else 1
        else:
            found[batch[0]] = error
    return found


def main() -> int:
    os.environ["CGO_ENABLED"] = "0"
    CACHE.mkdir(parents=True, exist_ok=True)
    listed = (ROOT / "tests/systems/linux-differences.txt").read_text().splitlines()
    known = [line for line in listed if line and not line.startswith("#")]
    names = [f"go:{it}" for it in GO_SUITES.split()]
    names += [f"py:{it}" for it in PYTHON_SUITES.split()]
    unknown = 0
    for name in sys.argv[2:] or names:
        language, package = name.split(":")
        suite = go_suite(package) if language == "go" else python_suite(package)
        kept = CACHE / f"{name.replace('/', '-')}.json"
        real = json.loads(kept.read_text()) if kept.exists() else {}
        real |= results(on_linux, suite, [it for it in suite.tests if it not in real])
        kept.write_text(json.dumps(real))
        expected = [test for test in suite.tests if real[test] is None]
        found = results(simulated, suite, expected)
        failed = [test for test in expected if found[test] is not None]
        print(f"{name}: {len(expected) - len(failed)} of {len(expected)}", flush=True)
        unknown += not expected
        for test in failed:
            if not any(fnmatch.fnmatchcase(f"{name} {test}", it) for it in known):
                print(f"    {test}: {found[test]}"[:240], flush=True)
                unknown += 1
    return int(unknown > 0)


if __name__ == "__main__":
    sys.exit(main())
