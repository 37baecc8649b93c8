/* What a node that restarts goes on from: src/replica/FORMAT.md has its bytes. */
#include "replica/node.h"

#include "base/hash.h"
#include "base/le.h"
#include "base/mem.h"

static const uint8_t magic[8] = {'N', 'I', 'X', 'I', 'E', 'R', 'P', '1'};

#define HEAD_BYTES 88
#define MARK_BYTES 16
#define SUM_BYTES 8

static void put64(struct buf *out, uint64_t v) {
    le_put64(buf_reserve(out, 8), v);
    out->n += 8;
}

static void encode(const struct node *n, struct buf *out) {
    const struct judge *j = &n->judge;
    size_t begin = out->n;
    buf_add(out, magic, sizeof magic);
    buf_add(out, j->log_id, LOG_ID_BYTES);
    put64(out, j->segment_bytes);
    put64(out, j->epoch);
    put64(out, j->leader);
    put64(out, j->end);
    put64(out, j->chain);
    put64(out, (uint64_t)j->last);
    put64(out, (uint64_t)j->next);
    /* The anchor is stored as a mark for segment 0, which earlier versions load and ignore. */
    put64(out, n->mark_count + (n->anchor != 0));
    if (n->anchor != 0) {
        put64(out, 0);
        put64(out, n->anchor);
    }
    for (size_t i = 0; i < n->mark_count; i++) {
        put64(out, n->marks[i].segment);
        put64(out, (uint64_t)n->marks[i].offset);
    }
    put64(out, hash64(span_of(out->p + begin, out->n - begin), 0));
}

void node_save_for_rescan(const struct judge *j, uint64_t end, struct buf *out) {
    struct node n = {.judge = {.segment_bytes = j->segment_bytes, .epoch = j->epoch, .end = end}};
    memcpy(n.judge.log_id, j->log_id, LOG_ID_BYTES);
    encode(&n, out);
}

bool node_save(const struct node *n, struct buf *out, uint64_t *ret_position) {
    const struct judge *j = &n->judge;
    /* In the middle of a frame, or between two segments, the log here ends elsewhere. */
    if (!j->is_begun || j->end != j->whole || j->end % j->segment_bytes == 0)
        return false;
    /* A checkpoint does not record these states: a restart has to find them again. */
    if (n->has_gap || j->whole < n->init_end || j->whole < n->local_end)
        return false;
    encode(n, out);
    *ret_position = j->end;
    return true;
}

bool node_load(struct node *n, struct span text) {
    const uint8_t *p = text.p;
    if (text.n < HEAD_BYTES + SUM_BYTES || memcmp(p, magic, sizeof magic) != 0 ||
        le_get64(p + text.n - SUM_BYTES) != hash64(span_of(p, text.n - SUM_BYTES), 0))
        return false;
    uint64_t count = le_get64(p + 80);
    size_t marks_bytes = text.n - HEAD_BYTES - SUM_BYTES;
    if (count != marks_bytes / MARK_BYTES || marks_bytes % MARK_BYTES != 0 || le_get64(p + 24) == 0)
        return false;
    n->judge = (struct judge){.is_begun = true,
                              .segment_bytes = le_get64(p + 24),
                              .epoch = le_get64(p + 32),
                              .leader = le_get64(p + 40),
                              .end = le_get64(p + 48),
                              .whole = le_get64(p + 48),
                              .chain = le_get64(p + 56),
                              .whole_chain = le_get64(p + 56),
                              .last = (int64_t)le_get64(p + 64),
                              .next = (int64_t)le_get64(p + 72)};
    memcpy(n->judge.log_id, p + 8, LOG_ID_BYTES);
    n->marks = mem_grow(n->marks, (count + 1) * sizeof *n->marks);
    n->mark_cap = count + 1;
    n->mark_count = 0;
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = p + HEAD_BYTES + i * MARK_BYTES;
        uint64_t segment = le_get64(at), value = le_get64(at + 8);
        if (i == 0 && segment == 0 && value != 0)
            n->anchor = value;
        else
            n->marks[n->mark_count++] =
                (struct node_mark){.segment = segment, .offset = (int64_t)value};
    }
    return true;
}
