#include "engine/inspect/handlers.h"

#include "engine/store/source_records.h"
#include "model/dialect/republished.h"
#include "model/source_record.h"

bool provenance_is_collected(struct span provenance) {
    struct source_origin origin;
    return source_origin_unpack(provenance, &origin) && !origin.is_live;
}

const struct json *handler_mapping(const struct engine *e, const struct queue *stored_in,
                                   bool is_collected) {
    if (!is_collected)
        return queue_error_mapping(stored_in);
    const struct source_entry *source =
        source_definition(e, span_of(stored_in->name, stored_in->name_bytes));
    return source != NULL ? json_get(source->definition, "options") : NULL;
}

uint64_t collected_handler_hash(const struct engine *e, const struct slot *s,
                                const struct record_message *m) {
    if (!provenance_is_collected(m->provenance))
        return 0;
    const struct message_new content = {.payload = m->payload.p != NULL ? m->payload : span_str(""),
                                        .envelope = m->envelope};
    struct republished r;
    republished_init(&r, (struct span){0}, handler_mapping(e, queue_at(&e->st, s->queue), true),
                     &content);
    const uint64_t hash = r.handler.n > 0 ? hash64(r.handler, 0) : 0;
    republished_release(&r);
    return hash;
}
