#include "engine/state/engine_record.h"

#include "engine/state/state.h"

struct record_engine engine_image(const struct engine_state *st) {
    return (struct record_engine){.next_id = st->next_id,
                                  .next_queue = st->next_queue,
                                  .next_dead_seq = st->next_dead_seq,
                                  .next_audit = st->next_audit,
                                  .next_group = st->next_group,
                                  .next_job = st->next_job,
                                  .next_exchange = st->topology.next_exchange,
                                  .next_binding = st->topology.next_binding,
                                  .next_pattern = st->topology.next_pattern,
                                  .deleted = st->deleted,
                                  .audit_floor = st->audit.floor};
}

void apply_engine(struct engine_state *st, const struct record_engine *r, uint64_t position,
                  size_t bytes) {
    st->next_id = r->next_id;
    st->next_queue = r->next_queue;
    st->next_dead_seq = r->next_dead_seq;
    st->next_audit = r->next_audit;
    st->next_group = r->next_group;
    st->next_job = r->next_job;
    st->topology.next_exchange = r->next_exchange;
    st->topology.next_binding = r->next_binding;
    st->topology.next_pattern = r->next_pattern;
    st->deleted = r->deleted;
    apply_audit_floor(st, r->audit_floor);
    st->live_bytes += bytes - st->engine_bytes;
    st->engine_position = position;
    st->engine_bytes = bytes;
}

void apply_identity(struct engine_state *st, struct span engine_data) {
    st->is_identity_stored = log_identity_get(engine_data, &st->identity);
}
