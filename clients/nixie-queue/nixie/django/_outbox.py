"""Writes tasks to the table that an outbox source reads, and stands in for that source in tests."""
import json
import sys
import uuid
from typing import Any

from django.apps import apps
from django.core import checks, mail
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, router, transaction
from django.db.models.functions import Now
from django.tasks import task_backends
from django.tasks.exceptions import InvalidTask

from .._lookup import Document
from .._transport import Transport, encode, queue_path
from . import _commit

APPLICATION = "nixie.django.outbox"
MODEL = "nixie_outbox.Row"
MISSING_APPLICATION = f'the option outbox of TASKS needs "{APPLICATION}" in INSTALLED_APPS'

# No setting of the server raises these limits.
NAME_BYTES_MAX = 255
PAYLOAD_BYTES_MAX = 128 * 1024 * 1024


def is_testing() -> bool:
    """Django's test runner and pytest-django create both attributes. The email backend `locmem` also creates the first in production."""
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    return hasattr(mail, "outbox") and hasattr(state, "saved_data")


def check(database: str) -> list[checks.Error]:
    if not apps.is_installed(APPLICATION):
        return [checks.Error(MISSING_APPLICATION, id="nixie.E001")]
    if not router.allow_migrate_model(database, apps.get_model(MODEL)):
        return [checks.Error(f"DATABASE_ROUTERS must allow the migration of nixie_outbox in the database {database!r}", id="nixie.E002")]
    return []


def validate(connection: Any, queue: str, message: dict[str, Any]) -> None:
    if not apps.is_installed(APPLICATION):
        raise ImproperlyConfigured(MISSING_APPLICATION)
    if connection.vendor != "postgresql" and not is_testing():
        raise ImproperlyConfigured(f"the server reads an outbox only from PostgreSQL, and the database {connection.alias!r} is "
                                   f'{connection.display_name}; outside tests, remove "{APPLICATION}" and the option outbox')
    for subject, name in ("the name of a queue", queue), ("the path of a task", message["key"]):
        if not 1 <= len(name.encode()) <= NAME_BYTES_MAX:
            raise InvalidTask(f"{subject} must have 1 to {NAME_BYTES_MAX} bytes")
    if len(message["payload"]) > PAYLOAD_BYTES_MAX:  # it is ASCII
        raise InvalidTask(f"the task has {len(message['payload'])} bytes, and no server accepts more than {PAYLOAD_BYTES_MAX}")


def insert(connection: Any, task_id: str, queue: str, message: dict[str, Any]) -> None:
    """Needs only the privilege INSERT. The row's `uuid` is the task's ID."""
    with transaction.mark_for_rollback_on_error(connection.alias), connection.cursor() as cursor:
        cursor.execute("INSERT INTO nixie_outbox (uuid, queue, message) VALUES (%s, %s, %s)",
                       [uuid.UUID(task_id).hex, queue, json.dumps(message)])


def read(database: str, task_id: str) -> Document | None:
    """Returns the message of the task's row, with its `queue`."""
    if not apps.is_installed(APPLICATION):
        raise ImproperlyConfigured(MISSING_APPLICATION)
    row = apps.get_model(MODEL).objects.using(database).filter(uuid=task_id).values_list("queue", "message").first()
    return None if row is None else {**json.loads(row[1]), "queue": row[0]}


def delete(database: str, task_id: str) -> None:
    """Only for an uncommitted row. The server may already have read any other."""
    with transaction.mark_for_rollback_on_error(database), connections[database].cursor() as cursor:
        cursor.execute("DELETE FROM nixie_outbox WHERE uuid = %s", [uuid.UUID(task_id).hex])


def forward_in_test(transport: Transport) -> None:
    """Moves the rows that would be committed without the test's own transaction. Outside a test, they belong to a real server."""
    if not (is_testing() and apps.is_installed(APPLICATION)):
        return
    for database in dict.fromkeys(getattr(backend, "outbox_database", None) for backend in task_backends.all()):
        if database is None or not _is_readable(connections[database]):
            continue
        rows, uncommitted = apps.get_model(MODEL).objects.using(database), _commit.waiting_task_ids(connections[database])
        for row in rows.annotate(now=Now()).order_by("id"):
            if str(row.uuid) not in uncommitted:
                transport.post(queue_path(row.queue, "messages"), encode(_message_of(row)))
                rows.filter(id=row.id).delete()


def _is_readable(connection: Any) -> bool:
    try:
        connection.cursor().close()
    except (RuntimeError, AssertionError):  # pytest-django and Django forbid the databases that a test has not asked for
        return False
    return not connection.needs_rollback


def _message_of(row: Any) -> dict[str, Any]:
    """The key keeps a row from being repeated if the test rolls back its deletion."""
    message: dict[str, Any] = {"idempotency_key": str(row.uuid)} | json.loads(row.message)
    if message.get("delay_seconds"):
        message["delay_seconds"] = max(0, message["delay_seconds"] - int((row.now - row.created_at).total_seconds()))
    return message
