/* The part of a source's connection test that concerns its mapping: examines a few dead letters, proposes the options that would map
 * them, and checks the option `queues`. */
#pragma once

#include "model/dialect/proposal.h"
#include "sources/definition.h"
#include "sources/runner/batch.h"
#include "sources/runner/session.h"

/* On the loop: examines the letters that the source's queue already has, as far as they are cached. False without any. */
bool setup_read_stored(struct dialect_proposal *p, struct engine *e,
                       const struct source_definition *d);
/* Blocks for up to `wait_ms`, and reads letters as a source with `copy` would, without acknowledging them. That changes nothing only in a
 * log. A failure is ignored. */
void setup_read_broker(struct dialect_proposal *p, const struct connector *connector,
                       const struct source_context *context, int wait_ms,
                       struct source_batch *batch);
/* Adds a note, unless the proposal is empty. */
void setup_report(const struct dialect_proposal *p, struct source_report *report);

/* Blocks, and warns of each destination in the option `queues` that the broker lacks or `allow` omits. */
void setup_check_queues(struct source_session *s, struct source_report *report);
