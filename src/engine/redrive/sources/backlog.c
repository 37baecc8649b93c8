/* The marks are named entries of the kind SOURCE_ENTRY_COLLECTED:
 *
 *   caught_up    the time at which the source caught up with all its queues, in decimal; 1 from releases up to 0.10
 *   queue/NAME   a dead-letter queue that the source has read: 1 once it has caught up with it, and 0 before */
#include "engine/redrive/sources/backlog.h"

#include "base/number.h"
#include "engine/store/source_records.h"
#include "health/health.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define SOURCE_MARK "caught_up"
#define QUEUE_PREFIX "queue/"
#define QUEUE_PREFIX_BYTES (sizeof QUEUE_PREFIX - 1)

struct mark_name {
    char text[sizeof QUEUE_PREFIX + SOURCE_ORIGIN_TEXT_MAX];
};

static struct mark_name queue_mark(struct span queue) {
    struct mark_name name;
    snprintf(name.text, sizeof name.text, QUEUE_PREFIX "%.*s", (int)queue.n,
             queue.n > 0 ? (const char *)queue.p : "");
    return name;
}

/* Empty if there is no such mark. */
static struct span read_mark(const struct engine *e, struct span source, const char *name) {
    const struct record_source key = {
        .kind = SOURCE_ENTRY_COLLECTED, .source = source, .name = span_str(name)};
    const struct source_entry *entry = source_entry_find(&e->st.sources, &key);
    return entry ? entry->image.value : span_str("");
}

/* An empty value removes the mark. */
static enum err write_mark(struct engine *e, struct span source, const char *name,
                           const char *value) {
    if (span_equal_str(read_mark(e, source, name), value) || !source_definition(e, source))
        return OK;
    const struct record_source r = {SOURCE_ENTRY_COLLECTED, source, span_str(name),
                                    span_str(value)};
    return emit_source_records(e, LOG_USE_ACCEPT, &r, 1, NULL);
}

bool engine_source_queue_at(const struct engine *e, struct span name, size_t index,
                            struct span *ret_queue) {
    /* The other entries of this kind are sorted first. */
    index += (read_mark(e, name, "").n > 0) + (size_t)(read_mark(e, name, SOURCE_MARK).n > 0);
    const struct source_entry *entry =
        source_entry_at(&e->st.sources, SOURCE_ENTRY_COLLECTED, name, index);
    if (entry == NULL || entry->image.name.n < QUEUE_PREFIX_BYTES)
        return false;
    *ret_queue =
        span_of(entry->image.name.p + QUEUE_PREFIX_BYTES, entry->image.name.n - QUEUE_PREFIX_BYTES);
    return true;
}

void engine_source_note_queue(struct engine *e, struct span name, struct span queue,
                              bool has_caught_up) {
    const struct mark_name mark = queue_mark(queue);
    if (has_caught_up || read_mark(e, name, mark.text).n == 0)
        (void)!write_mark(e, name, mark.text, has_caught_up ? "1" : "0");
}

enum err engine_source_forget_queue(struct engine *e, struct span name, struct span queue) {
    const struct mark_name mark = queue_mark(queue);
    return write_mark(e, name, mark.text, "");
}

void engine_source_note_caught_up(struct engine *e, int64_t now, struct span name) {
    struct source_entry *source = source_definition(e, name);
    if (source == NULL)
        return;
    source->caught_up_at = now;
    char time[24];
    snprintf(time, sizeof time, "%" PRId64, now);
    if (read_mark(e, name, SOURCE_MARK).n == 0)
        (void)!write_mark(e, name, SOURCE_MARK, time);
}

enum err backlog_expect(struct engine *e, struct span source, enum source_backlog backlog) {
    enum err err = backlog != BACKLOG_NONE ? write_mark(e, source, SOURCE_MARK, "") : OK;
    struct span queue;
    for (size_t i = 0; err == OK && backlog == BACKLOG_IN_ALL_QUEUES &&
                       engine_source_queue_at(e, source, i, &queue);
         i++) {
        const struct mark_name mark = queue_mark(queue);
        err = write_mark(e, source, mark.text, "0");
    }
    return err;
}

bool backlog_has(const struct engine *e, struct span source, const struct source_item *item) {
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    (void)source_origin_unpack(item->provenance, &origin);
    const struct mark_name mark = queue_mark(origin.read_from);
    if (item->follows_backlog || span_equal_str(read_mark(e, source, mark.text), "1"))
        return false;
    uint64_t stored_at;
    if (!number_parse(read_mark(e, source, SOURCE_MARK), INT64_MAX, &stored_at))
        return true;
    /* The queue has appeared since the source caught up, so only the time of a death can show that it is old. */
    const int64_t absent_at = MAX((int64_t)stored_at, source_definition(e, source)->caught_up_at);
    return item->died_at > 0 && item->died_at <= absent_at - HEALTH_STALL_MS;
}
