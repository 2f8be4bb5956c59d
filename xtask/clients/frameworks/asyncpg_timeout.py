"""A plugin of pytest. Some of asyncpg's tests wait forever for a message, and must fail instead."""

from asyncpg._testbase import TestCaseMeta

TestCaseMeta.TEST_TIMEOUT = 120
