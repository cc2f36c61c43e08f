"""Django against a node: the migrations of all its own apps, and parts of its own test suite."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import django
import pytest
from psycopg.conninfo import conninfo_to_dict

DOCUMENT = Path(__file__).parents[3] / "docs" / "clients.md"
_SETTINGS = """
DATABASES = {{
    alias: {{"ENGINE": "django.db.backends.postgresql", "TEST": {{"NAME": "test_" + alias}}, **{address}}}
    for alias in ("default", "other")
}}
SECRET_KEY = "of no use"
USE_TZ = {use_tz}
SITE_ID = 1
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
"""
_APPS = """
INSTALLED_APPS = [
    f"django.contrib.{app}"
    for app in ("auth", "contenttypes", "flatpages", "messages", "postgres", "redirects", "sessions", "sites", "admin")
]
SILENCED_SYSTEM_CHECKS = ["admin.E403", "admin.E408", "admin.E409", "admin.E410"]
"""


def _write_settings(folder: Path, url: str, *, use_tz: bool) -> Path:
    parts = conninfo_to_dict(url.replace("+psycopg", ""))
    address = {"NAME": parts["dbname"], "USER": parts["user"], "HOST": parts["host"], "PORT": parts["port"]}
    file = folder / "mynode_settings.py"
    file.write_text(_SETTINGS.format(address=address, use_tz=use_tz))
    return file


def _python(folder: Path, *arguments: str) -> str:
    environment = {**os.environ, "PYTHONPATH": str(folder), "DJANGO_SETTINGS_MODULE": "mynode_settings"}
    done = subprocess.run(
        [sys.executable, *arguments], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout[-5_000:] + done.stderr[-20_000:]
    return done.stdout


def test_all_apps_are_migrated(url: str, tmp_path: Path) -> None:
    with _write_settings(tmp_path, url, use_tz=True).open("a") as settings:
        settings.write(_APPS)

    _python(tmp_path, "-m", "django", "migrate")

    assert "No migrations to apply" in _python(tmp_path, "-m", "django", "migrate")
    assert "class AuthUser(models.Model)" in _python(tmp_path, "-m", "django", "inspectdb")
    _python(tmp_path, "-m", "django", "migrate", "auth", "zero")


_CONFLICT = """
import django, psycopg
from django.db import connection, models

django.setup()


class Account(models.Model):
    balance = models.IntegerField()

    class Meta:
        app_label = "bank"

    def save(self, *arguments, **named):
        if self.balance == 110:
            with psycopg.connect({address!r}) as other:
                other.execute("UPDATE bank_account SET balance = 200")
        super().save(*arguments, **named)


with connection.schema_editor() as editor:
    editor.create_model(Account)
Account.objects.create(balance=100)
{example}
assert Account.objects.get().balance == 210
"""
"""Another transaction changes the account while the first deposit, from 100 to 110, has not been committed."""


def test_the_documented_loop_repeats_a_transaction(url: str, tmp_path: Path) -> None:
    _write_settings(tmp_path, url, use_tz=True)
    _, _, rest = DOCUMENT.read_text("utf-8").partition("With Django:\n\n```python\n")

    _python(tmp_path, "-c", _CONFLICT.format(address=url.replace("+psycopg", ""), example=rest.partition("```")[0]))


@pytest.fixture(scope="session")
def suite(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The tests that are in Django's source."""
    folder = tmp_path_factory.mktemp("django")
    source = f"django=={django.__version__}"
    download = ["download", "--quiet", "--no-deps", "--no-binary", "django", "--dest", str(folder), source]
    subprocess.run([sys.executable, "-m", "pip", *download], check=True)
    subprocess.run(["tar", "-xf", next(folder.glob("*.tar.gz"))], cwd=folder, check=True)
    return next(folder.glob("*/tests"))


@pytest.mark.parametrize("app", ["basic", "introspection", "queries", "select_for_update", "transactions"])
def test_its_own_tests_pass(url: str, suite: Path, app: str) -> None:
    _write_settings(suite, url, use_tz=False)

    _python(suite, "runtests.py", "--parallel", "1", "--noinput", "--settings", "mynode_settings", app)
