/* Applies the table of framework dialects (model/dialect/) and a source's own mapping to records. Any thread. */
#pragma once

#include "model/dialect/proposal.h"
#include "sources/connector.h"

#define SOURCE_BINDING_NOTE "The queue was inferred from the bindings of the original exchange."

/* True for the options of the mapping, which every kind of source accepts. */
bool source_dialect_has_option(struct span name);
/* Validates them. False after source_fail(). */
bool source_dialect_check(struct source_context *context);
/* The spans point into the configuration. */
struct dialect_mapping source_dialect_mapping(const struct source_config *config);

/* For a dead letter whose content, origin.read_from and broker-level facts are set: overrides its error and origin with what
 * its framework recorded, and sets `has_dialect_applied`. The content is not changed. New spans point into the record or into
 * `scratch`, which is cleared first. */
void source_dialect_read(const struct source_config *config, struct source_record *record,
                         struct buf *scratch);

struct source_route {
    struct span exchange, key;
};
/* The same for RabbitMQ. `route` is the delivery's, and becomes the original one if the framework recorded it. True if the
 * framework published the letter, so that any x-death is about an earlier event. */
bool source_dialect_read_routed(const struct source_config *config, struct source_record *record,
                                struct source_route *route, struct buf *scratch);
/* The framework that a letter's content shows, such as "celery", or NULL. In contrast, origin.dialect names whatever moved
 * the letter, which may be the broker. */
const char *source_dialect_framework(const struct source_config *config,
                                     const struct source_record *record);
/* Adds what would map the fields that a collected letter lacks. */
void source_dialect_propose(const struct source_config *config, const struct source_record *record,
                            struct dialect_proposal *proposal);

/* Replaces the topic with the one that the option `queues` declares. It comes last, because a connector may need the recorded topic to
 * find the original. The new span points into the configuration. */
void source_dialect_apply_queues(const struct source_config *config, struct source_record *record);

/* Prepares a letter for a redrive: unwraps its value, and removes or resets its framework's failure and retry state in the
 * value and in metadata.headers. It may replace the key and `envelope`. New spans point into the record or into `scratch`, which must be empty.
 * Returns NULL, or why the original cannot be restored (static); the letter must then stay dead. */
const char *source_dialect_prepare(const struct source_config *config, struct source_record *record,
                                   bool keeps_retry_count, struct buf *scratch);
/* Reports what is known to go wrong when the destination's examples are sent to their framework. */
void source_dialect_inspect(const struct source_config *config, struct source_destination *d);
/* A hash of the application's message that is the same for a letter and for its next death: it leaves out envelopes and
 * retry state that a framework keeps in the value. Distinct messages with distinct values must get distinct hashes. */
uint64_t source_dialect_digest(const struct source_config *config,
                               const struct source_record *record);
