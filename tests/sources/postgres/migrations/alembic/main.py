"""Creates the outbox table as an Alembic migration usually would. DateTime has no time zone."""
import sys

import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations

with sa.create_engine(sys.argv[1].replace("postgres:", "postgresql+pg8000:", 1)).begin() as connection:
    Operations(MigrationContext.configure(connection)).create_table(
        "nixie_outbox",
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("uuid", sa.Uuid, server_default=sa.func.gen_random_uuid()),
        sa.Column("created_at", sa.DateTime, server_default=sa.func.timezone("utc", sa.func.now())),
        sa.Column("queue", sa.String),
        sa.Column("message", sa.JSON))
