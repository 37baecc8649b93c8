#include "sources/runner/remap.h"

#include "sources/definition.h"
#include "sources/dialects.h"
#include "sources/runner/batch.h"
#include "sources/stored_record.h"

#include <stdlib.h>

struct reading {
    const struct source_config *config;
    struct source_batch batch; /* stores texts exactly as collecting does */
    struct buf scratch;
};

/* Without x-death, the envelope has the route with which the letter was collected. */
static struct source_route collected_route(const struct source_record *r) {
    struct envelope v;
    return r->origin.dialect.n == 0 && envelope_unpack(r->envelope, &v) == OK && v.key_count > 0
               ? (struct source_route){v.exchange, v.keys[0]}
               : (struct source_route){0};
}

static void read_record(struct reading *reading, struct source_record *r, bool was_redriven) {
    const struct source_origin stored = r->origin;
    const enum reason reason = r->reason;
    struct source_route route = collected_route(r);
    (void)source_dialect_read_routed(reading->config, r, &route, &reading->scratch);
    if (was_redriven && stored.topic.n > 0) /* its headers describe a later death */
        r->origin = stored;
    else if (stored.dialect.n == 0 && r->origin.dialect.n > 0 && r->origin.note.p == stored.note.p)
        r->origin.note = (struct span){0}; /* it said that no dialect was found */
    source_dialect_apply_queues(reading->config, r);
    r->reason = reason == REASON_MAX_RETRIES ? REASON_NONE : reason;
}

static const struct source_item *read_letter(void *ctx, const struct message_view *m) {
    struct reading *reading = ctx;
    struct source_record r;
    char *memory = stored_record_copy(m, true, &r);
    bool is_collected = r.origin.read_from.n > 0 && !r.origin.is_live && !r.origin.is_incomplete;
    if (is_collected) {
        read_record(reading, &r, m->redrive_count > 0);
        r.is_dead = true;
        r.key = r.value = r.envelope = r.metadata.headers = (struct span){0};
        source_batch_clear(&reading->batch);
        (void)source_batch_add(&reading->batch, &r);
        (void)source_batch_seal(&reading->batch);
    }
    free(memory);
    return is_collected ? reading->batch.intake.items : NULL;
}

enum err source_remap_some(struct engine *e, int64_t now, struct span name, const struct act *act,
                           struct remap *r) {
    struct source_view view;
    struct field_errors errors = {0};
    if (!engine_source(e, name, &view))
        return ERR_NO_QUEUE;
    struct source_definition *d = source_definition_new(name, view.definition, &errors);
    if (d == NULL)
        return ERR_INVALID;
    struct reading reading = {.config = &d->config, .scratch.max = SIZE_MAX};
    source_batch_init(&reading.batch, &d->config, engine_source_limits(e), SIZE_MAX);
    enum err err =
        engine_remap_some(e, now, name, act, (struct remap_reader){read_letter, &reading}, r);
    source_batch_release(&reading.batch);
    buf_release(&reading.scratch);
    source_definition_free(d);
    return err;
}
