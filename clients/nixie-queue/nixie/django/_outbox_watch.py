"""Reports an outbox that no server reads. A server cannot report a table that it was not told of."""
import contextlib
import datetime
import logging
import threading
from collections.abc import Iterator

from django.apps import apps
from django.db import Error, connections
from django.db.models.functions import Now

from ._outbox import APPLICATION, MODEL

log = logging.getLogger("nixie")

OVERDUE = datetime.timedelta(minutes=5)
INTERVAL_SECONDS = 60


def report_overdue_row(database: str) -> None:
    try:
        first = apps.get_model(MODEL).objects.using(database).annotate(now=Now()).order_by("id").values_list("created_at", "now").first()
    except Error as error:  # the application's role needs only the privilege INSERT
        log.debug("cannot check the outbox: %s", error)
        return
    finally:
        connections[database].close()
    if first is not None and first[0] is not None and (age := first[1] - first[0]) >= OVERDUE:
        log.error("the oldest task in the table nixie_outbox of the database %r has waited for %d minutes; "
                  "check with `nixie source list` that a source reads the table", database, age.total_seconds() // 60)


@contextlib.contextmanager
def watching(database: str | None) -> Iterator[None]:
    stopped = threading.Event()

    def watch(alias: str) -> None:
        report_overdue_row(alias)
        while not stopped.wait(INTERVAL_SECONDS):
            report_overdue_row(alias)

    if database is not None and apps.is_installed(APPLICATION):
        threading.Thread(target=watch, args=(database,), name="nixie-outbox", daemon=True).start()
    try:
        yield
    finally:
        stopped.set()
