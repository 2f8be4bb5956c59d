"""Tests of Django's own users and groups."""
