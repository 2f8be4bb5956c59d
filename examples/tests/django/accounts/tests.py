"""Four classes, so that each of four processes gets one, and a copy of the migrated database."""

from django.contrib.auth.models import Group, Permission, User
from django.db import IntegrityError
from django.test import TestCase, TransactionTestCase


class Users(TestCase):
    def test_names_are_unique(self):
        User.objects.create(username="ann")
        self.assertRaises(IntegrityError, User.objects.create, username="ann")


class Permissions(TestCase):
    def test_migrations_have_added_them(self):
        self.assertTrue(Permission.objects.filter(codename="add_user").exists())


class Groups(TestCase):
    def test_members_get_their_permissions(self):
        group = Group.objects.create(name="editors")
        group.permissions.add(Permission.objects.get(codename="add_user"))
        user = User.objects.create(username="ann")
        user.groups.add(group)
        self.assertTrue(user.has_perm("auth.add_user"))


class Commits(TransactionTestCase):
    def test_other_processes_do_not_see_them(self):
        User.objects.create(username="ann")
        self.assertEqual(User.objects.count(), 1)
