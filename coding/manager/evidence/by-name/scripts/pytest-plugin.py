"""A plugin for pytest that writes a report in the Test Anything Protocol.

`../added-reporters.ts` has the rules that all reporters follow.
"""
import os
import re
import time

import pytest

TESTS_FAILED = 1
LINE_STARTS = {"passed": "ok", "skipped": "ok", "failed": "not ok"}


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    # The processes that the tests start, including the workers of xdist, run as they would without Cotal.
    folder = os.environ.pop("COTAL_TEST_REPORTS", None)
    others = [name for name in os.environ.pop("PYTEST_PLUGINS", "").split(",") if name not in ("", __name__)]
    if others:
        os.environ["PYTEST_PLUGINS"] = ",".join(others)
    if not folder:
        return
    config.option.maxfail = 0
    config.option.continue_on_collection_errors = True
    config.pluginmanager.register(Reporter(folder), "cotal-test-reporter")


class Reporter:
    def __init__(self, folder):
        # The names of the reports sort in the order of the runs.
        self.path = os.path.join(folder, "pytest-%d-%d.tap" % (time.time() * 1000, os.getpid()))
        self.outcomes = {}
        self.failures = 0
        self.was_interrupted = False

    def pytest_sessionstart(self):
        self.write([])

    def pytest_collectreport(self, report):
        if not report.passed:
            self.record(report.nodeid, report.outcome)

    def pytest_runtest_logreport(self, report):
        # A plugin may add outcomes, such as "rerun".
        if report.outcome not in LINE_STARTS:
            return
        subtest = getattr(report, "context", None)
        if subtest is not None and report.failed:
            self.record("%s > %s" % (report.nodeid, describe_subtest(subtest)), "failed")
        elif report.failed and report.when == "teardown":
            self.record("%s > teardown" % report.nodeid, "failed")
        elif subtest is None and (report.when == "call" or not report.passed):
            self.record(report.nodeid, report.outcome)

    # pytest also calls this for `pytest.exit`, which can choose any exit code.
    def pytest_keyboard_interrupt(self):
        self.was_interrupted = True

    def record(self, name, outcome):
        self.failures += outcome == "failed"
        self.outcomes.setdefault(name, []).append(outcome)

    # Plugins that run later can still make the session fail.
    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session, exitstatus):
        tests = [(name, outcome) for name, outcomes in self.outcomes.items() for outcome in outcomes]
        lines = [test_line(number, name, outcome) for number, (name, outcome) in enumerate(tests, 1)]
        has_stopped = self.was_interrupted or session.shouldstop or session.shouldfail or exitstatus in (2, 3)
        self.write(lines + ["Bail out! pytest stopped early" if has_stopped else "1..%d" % len(lines)])
        # pytest-cov counts a missed threshold as one more failure.
        if exitstatus == TESTS_FAILED and not has_stopped and 0 < session.testsfailed <= self.failures:
            session.exitstatus = 0

    def write(self, lines):
        with open(self.path, "wb") as report:
            report.write("\n".join(["TAP version 14"] + lines + [""]).encode("utf-8", "replace"))


def describe_subtest(context):
    parameters = ["%s=%s" % item for item in sorted(getattr(context, "kwargs", {}).items())]
    return " ".join([str(getattr(context, "msg", None) or "subtest")] + parameters)


def test_line(number, name, outcome):
    escaped = re.sub(r"[\\#]", r"\\\g<0>", re.sub(r"[\r\n]+", " ", name))
    return "%s %d - %s%s" % (LINE_STARTS[outcome], number, escaped, " # SKIP" if outcome == "skipped" else "")
