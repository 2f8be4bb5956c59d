"""Settings for Django's `runtests.py`. libpq's variables name the server."""

DATABASES = {
    alias: {"ENGINE": "django.db.backends.postgresql", "NAME": f"django_{alias}"}
    for alias in ["default", "other"]
}
TEST_RUNNER = "django_runner.RecordingRunner"
SECRET_KEY = "tests"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
# Django's tests are written for these two.
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
