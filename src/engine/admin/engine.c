/* Creates an engine, recovers it from its log, and frees it. */
#include "base/mem.h"
#include "engine/admin/letter_upgrade.h"
#include "engine/admin/review.h"
#include "engine/admin/storage/evacuation.h"
#include "engine/delivery/claim_index.h"
#include "engine/delivery/park.h"
#include "engine/delivery/reports/acked_failures.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/route.h"
#include "engine/inspect/schemas.h"
#include "engine/letters.h"
#include "engine/queues.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/reports.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/damage.h"
#include "engine/store/lineage.h"
#include "engine/store/record_types.h"
#include "engine/store/report_index.h"
#include "engine/store/shared_payloads.h"
#include "engine/upkeep.h"
#include "model/stacktrace/frame_cache.h"

#include <assert.h>
#include <stdlib.h>

struct engine *engine_new(uint64_t seed) {
    struct engine *e = mem_alloc(sizeof *e);
    state_init(&e->st, seed);
    e->republish = mem_alloc(sizeof *e->republish);
    republish_index_init(e->republish);
    e->acked_letters = mem_alloc(sizeof *e->acked_letters);
    acked_letters_init(e->acked_letters);
    acked_failures_init(e);
    e->routed = mem_alloc(sizeof *e->routed);
    e->published = mem_alloc(sizeof *e->published);
    e->clock = mem_alloc(sizeof *e->clock);
    e->upgrade = mem_alloc(sizeof *e->upgrade);
    rng_seed(&e->rng, seed);
    buf_init(&e->message, SIZE_MAX);
    buf_init(&e->story, SIZE_MAX);
    buf_init(&e->cause, SIZE_MAX);
    buf_init(&e->detail, LIMIT_DETAIL);
    buf_init(&e->title, SIZE_MAX);
    buf_init(&e->masked.envelope, SIZE_MAX);
    buf_init(&e->masked.filter, SIZE_MAX);
    buf_init(&e->masked.patch, SIZE_MAX);
    buf_init(&e->heads, SIZE_MAX);
    buf_init(&e->keys, SIZE_MAX);
    buf_init(&e->result, SIZE_MAX);
    buf_init(&e->envelope, SIZE_MAX);
    buf_init(&e->onward, SIZE_MAX);
    buf_init(&e->facts, SIZE_MAX);
    buf_init(&e->grouping, SIZE_MAX);
    buf_init(&e->headers, SIZE_MAX);
    buf_init(&e->restored, SIZE_MAX);
    buf_init(&e->job_result, SIZE_MAX);
    buf_init(&e->provenance, SIZE_MAX);
    buf_init(&e->scoped, SIZE_MAX);
    e->shared_payload_bytes_min = SHARED_PAYLOAD_BYTES_MIN;
    e->emptied_seen = e->clean_frames_seen = UINT64_MAX;
    e->succeeded_percent = 100;
    e->compaction_ratio = COMPACTION_RATIO_DEFAULT;
    e->reports.limits = REPORT_LIMITS_DEFAULT;
    e->frame_cache = frame_cache_new(seed);
    e->ids = mem_alloc(RECORD_GONE_IDS * sizeof *e->ids);
    return e;
}

void engine_free(struct engine *e) {
    if (!e)
        return;
    state_release(&e->st);
    republish_index_release(e->republish);
    acked_letters_release(e->acked_letters);
    buf_release(&e->message);
    buf_release(&e->story);
    buf_release(&e->cause);
    buf_release(&e->detail);
    buf_release(&e->title);
    buf_release(&e->heads);
    buf_release(&e->keys);
    buf_release(&e->result);
    buf_release(&e->envelope);
    buf_release(&e->onward);
    buf_release(&e->facts);
    buf_release(&e->grouping);
    buf_release(&e->headers);
    buf_release(&e->restored);
    buf_release(&e->job_result);
    buf_release(&e->provenance);
    decoding_free(e->decoding);
    lanes_free(e);
    claim_index_free(e->claims);
    index_close(e);
    acked_failures_release(e);
    damage_release(e);
    evacuation_release(e);
    free(e->copies);
    free(e->frame_cache);
    free(e->safe_titles);
    buf_release(&e->scoped);
    reader_release(&e->reader);
    reader_release(&e->masked.cause);
    buf_release(&e->masked.envelope);
    buf_release(&e->masked.filter);
    buf_release(&e->masked.patch);
    routes_release(e->published);
    routes_release(e->routed);
    free(e->republish);
    free(e->acked_letters);
    free(e->routed);
    free(e->published);
    free(e->clock);
    free(e->upgrade);
    free(e->ids);
    free(e->long_stories.ids);
    free(e);
}

static enum err recover_record(void *ctx, const struct log_record *r) {
    struct engine *e = ctx;
    return apply_record(&e->st, r);
}

struct log_reader engine_reader(struct engine *e) {
    return (struct log_reader){.ctx = e, .record = recover_record};
}

bool engine_is_whole(const struct engine *e) {
    if (e->st.orphans || !payloads_are_complete(&e->st.payloads))
        return false;
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer)
        if (!queue_at(&e->st, i)->name)
            return false;
    for (uint32_t i = 1; i <= e->st.group_count; i++)
        if (e->st.groups[i] && !e->st.groups[i]->position)
            return false;
    for (uint32_t i = 0; i < e->st.job_count; i++)
        if (!e->st.jobs[i]->image.kind)
            return false;
    for (uint32_t i = 1; i <= e->st.topology.exchange_count; i++)
        if (exchange_at(&e->st, i) && !exchange_at(&e->st, i)->position)
            return false;
    return true;
}

void engine_attach(struct engine *e, struct log *log) {
    assert(engine_is_whole(e));
    e->log = log;
    engine_report_demand(e, log);
    e->clean_end_seen = log_end(log);
    e->reports.cause_fence = engine_fence(e); /* the plans of earlier runs are unknown */
    /* Without room, the log of an earlier release gets its identity during compaction. */
    if (e->st.engine_position == 0 ||
        (!e->st.is_identity_stored && log_has_room(log, LOG_USE_SETTLE, ENGINE_RECORD_ROOM)))
        emit_engine(e);
    begin_parked_keys(e);
    /* The previous run may have ended while a queue was shrinking to a new limit. A replay cannot tell a new limit from a
     * relocated record. */
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        queue_keep_surplus(queue_at(&e->st, i));
        queue_at(&e->st, i)->limit_cut_id = 0;
    }
}

struct engine_stats engine_stats(const struct engine *e) {
    return (struct engine_stats){
        .queues = e->st.live_queues,
        .messages = e->st.messages,
        .live_bytes = e->st.live_bytes,
        .deleted = e->st.deleted,
        .cleaned_bytes = e->cleaned_bytes,
        .groups = e->st.live_groups,
        .jobs_active = e->st.jobs_active,
        .audit_entries = e->st.audit.count,
        .audit_first = e->st.audit.count ? e->st.audit.first : 0,
    };
}
