"""Django empties only the tables of its models between tests, and creates them from the models if a test skips the migrations."""
from typing import Any

from django.db import models
from django.db.models.functions import Now


class EmptyManager(models.Manager):
    def get_queryset(self) -> Any:
        return super().get_queryset().none()


class Row(models.Model):
    id = models.BigAutoField(primary_key=True)
    uuid = models.UUIDField()
    created_at = models.DateTimeField(db_default=Now())
    queue = models.TextField()
    message = models.TextField()

    dumped = EmptyManager()  # `dumpdata` uses the first manager, and loading a dump must not enqueue tasks
    objects = models.Manager()

    class Meta:
        db_table = "nixie_outbox"
        default_permissions = ()
