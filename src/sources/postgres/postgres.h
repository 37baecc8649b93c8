/* The connector for an outbox table in PostgreSQL (docs/sources/outbox.md). It only checks and tests a definition;
 * sources/runner/outbox.c reads the table. */
#pragma once

#include "sources/connector.h"

extern const struct connector postgres_connector;
