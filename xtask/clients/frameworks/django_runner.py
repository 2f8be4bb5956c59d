"""Django's test runner, with the outcome of each test recorded."""

import traceback
import unittest
from typing import Any
from unittest import mock

from django.contrib.postgres.operations import BloomExtension
from django.db import connection
from django.test.runner import DiscoverRunner
from results import record


class RecordingResult(unittest.TextTestResult):
    def addSuccess(self, test: Any) -> None:
        super().addSuccess(test)
        record(test.id(), "passed")

    def addSkip(self, test: Any, reason: str) -> None:
        super().addSkip(test, reason)
        record(getattr(test, "test_case", test).id(), "skipped")

    def addExpectedFailure(self, test: Any, error: Any) -> None:
        super().addExpectedFailure(test, error)
        record(test.id(), "skipped")

    def addUnexpectedSuccess(self, test: Any) -> None:
        super().addUnexpectedSuccess(test)
        record(test.id(), "failed", "Django expects this test to fail.")

    def addError(self, test: Any, error: Any) -> None:
        super().addError(test, error)
        record_failure(test, error)

    def addFailure(self, test: Any, error: Any) -> None:
        super().addFailure(test, error)
        record_failure(test, error)

    def addSubTest(self, test: Any, subtest: Any, error: Any) -> None:
        super().addSubTest(test, subtest, error)
        if error:
            record_failure(test, error)


def record_failure(test: Any, error: Any) -> None:
    record(test.id(), "failed", "".join(traceback.format_exception(*error)))


class RecordingRunner(DiscoverRunner):
    def get_resultclass(self) -> type:
        return RecordingResult

    def setup_databases(self, **options: Any) -> Any:
        """A migration of `postgres_tests` needs `bloom`. Without it, only its own tests fail."""
        with connection._nodb_cursor() as cursor:
            cursor.execute("select from pg_available_extensions where name = 'bloom'")
            if cursor.rowcount:
                return super().setup_databases(**options)
        with mock.patch.object(BloomExtension, "database_forwards"):
            return super().setup_databases(**options)
