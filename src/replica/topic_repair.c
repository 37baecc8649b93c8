#include "replica/topic_repair.h"

#include "base/mem.h"
#include "replica/files.h"

#include <stdlib.h>

struct topic_repair {
    struct carrier transport;
    struct node saved; /* the log's id, and the offsets at which segments begin */
    struct log_repair *repair;
    struct judge judge;
    int64_t offset;  /* the next to read; -1 = the topic's first */
    struct buf part; /* counted data since judge.whole, which a claim makes void */
};

static void read_from(struct topic_repair *t, int64_t offset) {
    t->offset = offset;
    t->judge = (struct judge){0};
    buf_clear(&t->part);
    t->transport.calls->read_from(t->transport.self, offset);
}

/* The offset of the last known segment start at or before the position that is needed; -1 if there is none. */
static int64_t needed_offset(const struct topic_repair *t) {
    const uint64_t segment = log_repair_position(t->repair) / t->saved.judge.segment_bytes;
    int64_t offset = -1;
    for (size_t i = 0; i < t->saved.mark_count && t->saved.marks[i].segment <= segment; i++)
        offset = t->saved.marks[i].offset;
    return offset;
}

int topic_repair_new(const struct log_config *files, const struct log_ranges *damage,
                     struct carrier transport, struct topic_repair **ret) {
    struct node saved = {0};
    const int e = files_load(files, &saved);
    if (e < 0)
        return e;
    struct topic_repair *t = mem_alloc(sizeof *t);
    t->transport = transport;
    t->saved = saved;
    t->repair = log_repair_new(files, damage, true);
    buf_init(&t->part, SIZE_MAX);
    read_from(t, needed_offset(t));
    *ret = t;
    return 0;
}

static void take_record(struct topic_repair *t, const struct carried *c) {
    struct postmark e;
    t->offset = c->offset + 1;
    if (!postmark_is_of_log(c->key, t->saved.judge.log_id) ||
        postmark_get(c->key, c->value, &e) != OK ||
        judge_record(&t->judge, c->offset, &e, c->value) != VERDICT_COUNTS)
        return;
    if (e.kind == POSTMARK_CLAIM)
        buf_clear(&t->part);
    if (e.kind != POSTMARK_DATA)
        return;
    buf_add_span(&t->part, c->value);
    if (e.flags & PIECE_WHOLE) {
        log_repair_add(t->repair, e.position + c->value.n - t->part.n, buf_span(&t->part));
        buf_clear(&t->part);
    }
}

enum topic_repair_next topic_repair_step(struct topic_repair *t) {
    if (log_repair_position(t->repair) == UINT64_MAX)
        return TOPIC_REPAIR_DONE;
    const int64_t needed = needed_offset(t);
    if (needed > t->offset)
        read_from(t, needed);
    struct carried c;
    const enum carrier_got got = t->transport.calls->next(t->transport.self, &c);
    if (got == CARRIER_RECORD) {
        take_record(t, &c);
        return TOPIC_REPAIR_AGAIN;
    }
    if (got == CARRIER_LOST && t->saved.mark_count > 0) { /* the offsets are out of date */
        t->saved.mark_count = 0;
        read_from(t, -1);
        return TOPIC_REPAIR_AGAIN;
    }
    return got == CARRIER_NOTHING ? TOPIC_REPAIR_WAIT : TOPIC_REPAIR_DONE;
}

struct log_repair_result topic_repair_finish(struct topic_repair *t) {
    const struct log_repair_result result = log_repair_finish(t->repair);
    node_release(&t->saved);
    buf_release(&t->part);
    free(t);
    return result;
}
