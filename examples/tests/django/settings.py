"""Without HOST, PORT and USER, Django's driver reads PGHOST, PGPORT and PGUSER."""

DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "accounts"}}
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "accounts"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
SECRET_KEY = "only for tests"
