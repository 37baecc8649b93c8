/* A queue's settings as one JSON document: the policy's members and `protocols`. Loop thread. */
#pragma once

#include "engine/queues.h"
#include "engine/topology.h"

#define ETAG_BYTES 17

/* In these functions, `amqp` is NULL for a deleted queue. */

/* The version of the settings, without quotes. Messages do not change it. */
void queue_etag(const struct queue_view *q, const struct queue_amqp_view *amqp,
                char ret[static ETAG_BYTES]);
/* Writes the members `policy` and `etag`, and `declared`, `server_defaults` and `protocols` if there are any. Alert secrets are masked. */
void view_queue_settings(const struct queue_view *q, const struct queue_amqp_view *amqp,
                         struct json_writer *w);
/* The document after a merge patch, which must be an object. It has built-in values in place of inherited ones. The caller frees it. */
struct json *queue_document_patch(const struct queue_view *q, const struct json *patch);
