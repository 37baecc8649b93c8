/* Decodes Avro and Protobuf payloads for people and filters (docs/sources/frameworks.md#schemas). Payloads stay as they were
 * collected. Registry schemas are durable entries of their source; the engine only lists the missing
 * ones, and the source's runner fetches them. */
#pragma once

#include "model/message.h"

struct engine;

/* Sets m->decoded, valid until the next call, if the message came from a source and has a known format.
 * Call it before engine_mask. */
void engine_decode(struct engine *e, struct message_view *m);

/* The id of a missing schema that is due to be fetched, or NULL. Valid until the next operation. */
const char *engine_schema_missing(const struct engine *e, int64_t now, struct span source);
/* `schema` is one byte of enum payload_format, followed by the `schemas` of payload_decode. If it cannot
 * be stored, this acts as engine_schema_fail. The byte PAYLOAD_JSON alone allows decoding, but the schema
 * still counts as missing. */
void engine_schema_store(struct engine *e, int64_t now, struct span source, const char *id,
                         struct span schema);
/* Views show the error, which must be UTF-8, until a later attempt succeeds. */
void engine_schema_fail(struct engine *e, int64_t now, struct span source, const char *id,
                        const char *error);
