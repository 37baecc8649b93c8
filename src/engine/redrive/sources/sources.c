#include "engine/redrive/sources/sources.h"

#include "base/le.h"
#include "engine/lanes.h"
#include "engine/letters.h"
#include "engine/publish/need_queue.h"
#include "engine/redrive/sources/backlog.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/redrive/sources/return_time.h"
#include "engine/sources.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/queue_records.h"
#include "engine/store/source_records.h"

enum { CURSOR_BYTES = 16, REMOVAL_BYTES = 16 };

/* -- reading --------------------------------------------------------------------------------- */

bool engine_source_position(const struct engine *e, struct span name, size_t index,
                            struct source_position *ret) {
    const struct source_entry *entry =
        source_entry_at(&e->st.sources, SOURCE_ENTRY_POSITION, name, index);
    if (entry)
        *ret = (struct source_position){entry->image.name, entry->image.value};
    return entry != NULL;
}

uint64_t engine_source_collected(const struct engine *e, struct span name) {
    const struct source_entry *entry = source_entry_find(
        &e->st.sources, &(struct record_source){.kind = SOURCE_ENTRY_COLLECTED, .source = name});
    return entry && entry->image.value.n == sizeof(uint64_t) ? le_get64(entry->image.value.p) : 0;
}

void append_collected(struct engine *e, struct span name, uint64_t count) {
    uint8_t value[sizeof count];
    le_put64(value, count);
    append_source(e, &(struct record_source){.kind = SOURCE_ENTRY_COLLECTED,
                                             .source = name,
                                             .value = span_of(value, sizeof value)});
}

/* -- the write-back cursor --------------------------------------------------------------------- */

static struct record_source cursor_record(struct span name, struct letter_place cursor,
                                          uint8_t value[static CURSOR_BYTES]) {
    le_put64(value, (uint64_t)cursor.died_at);
    le_put64(value + 8, cursor.dead_seq);
    return (struct record_source){
        .kind = SOURCE_ENTRY_WRITE_BACK, .source = name, .value = span_of(value, CURSOR_BYTES)};
}

struct letter_place engine_write_back_cursor(const struct engine *e, struct span name) {
    const struct source_entry *entry =
        source_entry_at(&e->st.sources, SOURCE_ENTRY_WRITE_BACK, name, 0);
    if (entry == NULL || entry->image.value.n != CURSOR_BYTES)
        return (struct letter_place){0};
    const uint8_t *value = entry->image.value.p;
    return (struct letter_place){(int64_t)le_get64(value), le_get64(value + 8)};
}

enum err engine_write_back_advance(struct engine *e, struct span name, struct letter_place cursor) {
    uint8_t value[CURSOR_BYTES];
    const struct record_source r = cursor_record(name, cursor, value);
    return source_entry_find(&e->st.sources, &r)
               ? emit_source_records(e, LOG_USE_SETTLE, &r, 1, NULL)
               : OK;
}

/* -- changing -------------------------------------------------------------------------------- */

static struct audit_entry audit_entry_of(int64_t now, struct span name, const struct act *act,
                                         const char *result) {
    const struct act cut = act_cut(act);
    return (struct audit_entry){.at = now,
                                .action = AUDIT_SOURCE,
                                .queue = name,
                                .actor = cut.actor,
                                .reason = cut.reason,
                                .result = span_str(result)};
}

enum err source_need_queue(struct engine *e, int64_t now, struct span name, bool is_live,
                           struct queue **ret) {
    bool is_new = queue_by_name(&e->st, name) == NULL;
    enum err err = need_queue(e, now, name, LOG_USE_ACCEPT, ret);
    if (err == OK && is_new && is_live) {
        struct record_queue image = queue_image(*ret);
        image.policy.order = ORDER_BLOCK;
        emit_queue(e, &image);
    }
    return err;
}

/* Positions serve only the queue that has their records, and only the same kind of broker. */
static struct record_source removal_record(const struct queue *q, const struct json *definition,
                                           uint8_t value[static REMOVAL_BYTES]) {
    const struct json *url = json_get(definition, "url");
    const char *text = json_is(url, JSON_STRING) ? (const char *)json_string(url).p : "";
    le_put64(value, q->number);
    le_put64(value + 8, hash64(span_of(text, strcspn(text, "+:")), 0));
    return (struct record_source){.kind = SOURCE_ENTRY_REMOVED,
                                  .source = span_of(q->name, q->name_bytes),
                                  .value = span_of(value, REMOVAL_BYTES)};
}

/* Adds the record that ends an earlier removal, if there was one. */
static size_t end_removal(const struct engine *e, const struct queue *q,
                          const struct json *definition, struct record_source *out) {
    uint8_t value[REMOVAL_BYTES];
    const struct record_source expected = removal_record(q, definition, value);
    const struct source_entry *entry = source_entry_find(&e->st.sources, &expected);
    if (entry == NULL)
        return 0;
    *out = (struct record_source){.kind = span_equal(entry->image.value, expected.value)
                                              ? SOURCE_ENTRY_REMOVED
                                              : SOURCE_ENTRY_DEFINITION,
                                  .source = expected.source};
    return 1;
}

/* The remaining checks of a change that is not made. */
static enum err check_put(const struct engine *e, const struct source_put *put, bool is_unchanged) {
    const enum err err = queue_by_name(&e->st, put->name) ? OK : check_new_queue(e, put->name);
    if (err != OK || is_unchanged)
        return err;
    return log_has_room(e->log, LOG_USE_OPTIONAL, LOG_STATE_ROOM + put->definition.n)
               ? OK
               : ERR_DISK_FULL;
}

static enum err put_source(struct engine *e, int64_t now, const struct source_put *put,
                           const struct json *definition, const struct act *act) {
    const struct source_entry *old = source_definition(e, put->name);
    struct source_view last;
    if (old == NULL && engine_source_at(e, SOURCES_MAX - 1, &last))
        return ERR_TOO_LARGE;
    const bool is_unchanged = old && span_equal(old->image.value, put->definition);
    if (put->is_dry_run)
        return check_put(e, put, is_unchanged);
    struct queue *q;
    enum err err = source_need_queue(e, now, put->name, put->is_live, &q);
    if (err == OK && !is_unchanged)
        err = backlog_expect(e, put->name, put->backlog);
    if (err != OK || is_unchanged)
        return err;
    uint8_t value[CURSOR_BYTES];
    struct record_source records[3];
    size_t count = end_removal(e, q, definition, records);
    records[count++] = (struct record_source){
        .kind = SOURCE_ENTRY_DEFINITION, .source = put->name, .value = put->definition};
    records[count] = cursor_record(put->name, (struct letter_place){now, engine_fence(e)}, value);
    bool wrote_back = source_entry_find(&e->st.sources, &records[count]) != NULL;
    if (!put->writes_back)
        records[count].value.n = 0;
    count += wrote_back != put->writes_back;
    struct audit_entry entry = audit_entry_of(now, put->name, act, old ? "changed" : "added");
    return emit_source_records(e, LOG_USE_OPTIONAL, records, count, &entry);
}

enum err engine_source_put(struct engine *e, int64_t now, const struct source_put *put,
                           const struct act *act) {
    struct json_error error;
    struct json *definition = json_parse(put->definition, &error);
    enum err err = put_source(e, now, put, definition, act);
    json_free(definition);
    if (err == OK && !put->is_dry_run)
        late_returns_expire(e, put->name, INT64_MAX);
    return err;
}

enum err engine_source_pause(struct engine *e, int64_t now, struct span name, bool is_paused,
                             const struct act *act) {
    const struct record_source r = {
        .kind = SOURCE_ENTRY_PAUSED, .source = name, .value = span_str(is_paused ? "1" : "")};
    if ((source_entry_find(&e->st.sources, &r) != NULL) == is_paused)
        return OK;
    const struct audit_entry entry =
        audit_entry_of(now, name, act, is_paused ? "paused" : "resumed");
    return emit_source_records(e, LOG_USE_SETTLE, &r, 1, &entry);
}

enum err engine_source_remove(struct engine *e, int64_t now, struct span name,
                              const struct act *act) {
    const struct queue *q = queue_by_name(&e->st, name);
    for (uint32_t i; q && (i = set_first(&e->st, q, SET_UNSENT));) {
        enum err err = outbound_withdraw(
            e, slot_at(&e->st, i), now, false,
            span_str("the source was removed before the broker confirmed the record"));
        if (err != OK)
            return err;
    }
    engine_lanes_forget(e, name);
    uint8_t value[REMOVAL_BYTES];
    struct record_source r = {.kind = SOURCE_ENTRY_DEFINITION, .source = name};
    const bool has_progress = source_entry_at(&e->st.sources, SOURCE_ENTRY_POSITION, name, 0) ||
                              source_entry_at(&e->st.sources, SOURCE_ENTRY_RECEIPTS, name, 0);
    if (q && has_progress)
        r = removal_record(q, source_definition(e, name)->definition, value);
    const struct audit_entry entry = audit_entry_of(now, name, act, "removed");
    return emit_source_records(e, LOG_USE_REMOVE, &r, 1, &entry);
}

enum err engine_source_withdraw(struct engine *e, int64_t now, struct span name,
                                const struct act *act, uint64_t *ret_count) {
    const struct queue *q = queue_by_name(&e->st, name);
    struct audit_entry entry = audit_entry_of(now, name, act, "withdrew unsent letters");
    entry.count = q ? q->unsent : 0;
    enum err err = emit_audit_entry(e, LOG_USE_SETTLE, &entry);
    for (uint32_t i = 0; err == OK && q && i < e->st.job_count; i++) {
        const struct job *j = e->st.jobs[i];
        if (j->image.is_outbound && j->image.queue == q->number && !job_has_ended(j) &&
            j->image.counts.remaining + lanes_count(e, j->number) > 0)
            err = engine_job_change(e, now, j->number,
                                    &(struct job_change){.has_state = true, .state = JOB_CANCELLED},
                                    act);
    }
    if (err == OK && q)
        err = lanes_withdraw(e, now, q, 0);
    if (err == OK)
        *ret_count = entry.count - (q ? q->unsent : 0);
    return err;
}
