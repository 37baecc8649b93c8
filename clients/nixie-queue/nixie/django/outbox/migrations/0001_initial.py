from typing import Any

from django.db import migrations, models
from django.db.models.functions import Now

POSTGRESQL_TABLE = """CREATE TABLE nixie_outbox (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    uuid uuid NOT NULL DEFAULT gen_random_uuid(),
    created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    queue text NOT NULL,
    message text NOT NULL
)"""


class CreateOutbox(migrations.CreateModel):
    """A model cannot express the table that the server expects. Other databases serve only tests, and get the model's table."""

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        if schema_editor.connection.vendor != "postgresql":
            super().database_forwards(app_label, schema_editor, from_state, to_state)
        elif self.allow_migrate_model(schema_editor.connection.alias, to_state.apps.get_model(app_label, self.name)):
            schema_editor.execute(POSTGRESQL_TABLE)


class Migration(migrations.Migration):
    initial = True
    operations = (
        CreateOutbox(
            name="Row",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("uuid", models.UUIDField()),
                ("created_at", models.DateTimeField(db_default=Now())),
                ("queue", models.TextField()),
                ("message", models.TextField()),
            ],
            options={"db_table": "nixie_outbox", "default_permissions": ()},
            managers=[("dumped", models.Manager())],
        ),
    )
