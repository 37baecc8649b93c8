#pragma once

/* The libpq parameters that an outbox's URL may have. The others would name files of the server's machine, or hold secrets. */
#define OUTBOX_URL_PARAMETERS                                                                      \
    "host", "port", "user", "dbname", "sslmode", "channel_binding", "target_session_attrs"
