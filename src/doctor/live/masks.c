#include "doctor/live/masks.h"

#include "engine/masking.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "model/content/mask.h"

enum {
    QUEUE_BYTES_MAX = 1024 * 1024,
    REPLY_BYTES_MAX = 32 * 1024 * 1024,
    MESSAGE_OVERHEAD_BYTES = 256,
    MESSAGES_MAX = 100,
};

struct sample {
    const struct json *mask;
    bool is_matched[MASK_PATHS_MAX];
    size_t unmatched, messages, bytes;
};

static void examine(struct engine *e, struct span queue, uint64_t id, struct sample *s) {
    struct message_view m;
    if (engine_message_in_parts(e, queue, id, &m, NULL) != OK || m.is_emptied)
        return;
    s->messages++;
    for (size_t i = 0; i < json_count(s->mask); i++) {
        if (s->is_matched[i])
            continue;
        s->is_matched[i] = engine_mask_entry_matches(e, json_string(json_at(s->mask, i)), m);
        s->unmatched -= s->is_matched[i];
        s->bytes += m.payload.n + m.headers.n + MESSAGE_OVERHEAD_BYTES;
    }
}

static void report(const struct sample *s, struct span queue, doctor_found *found, void *ctx) {
    struct buf fact = {.max = SIZE_MAX};
    buf_printf(&fact, "the mask hides nothing at ");
    for (size_t i = 0, listed = 0; i < json_count(s->mask); i++) {
        if (s->is_matched[i])
            continue;
        buf_add_str(&fact, listed++ > 0 ? ", " : "");
        buf_add_span(&fact, json_string(json_at(s->mask, i)));
    }
    buf_printf(&fact, " in %zu recent message%s", s->messages, s->messages == 1 ? "" : "s");
    const struct finding f = {
        .code = "D30",
        .severity = SEVERITY_WARN,
        .queue = queue,
        .fact = buf_span(&fact),
        .fix = span_str("compare the path with a message in nixie show; names are case-sensitive"),
    };
    found(ctx, &f);
    buf_release(&fact);
}

void mask_findings(struct engine *e, struct span queue, size_t *work_bytes, doctor_found *found,
                   void *ctx) {
    struct queue_view q;
    if (*work_bytes >= REPLY_BYTES_MAX || engine_queue_brief(e, queue, &q) != OK ||
        q.effective->archive.is_set) /* an archive's entries are reported for their queues */
        return;
    struct json *extensions = json_parse_container(q.texts->extensions);
    struct sample s = {.mask = extensions ? json_get(extensions, "mask") : NULL};
    s.unmatched = json_count(s.mask);
    uint64_t ids[MESSAGES_MAX];
    size_t count = s.unmatched > 0 ? engine_mask_sample(e, queue, ids, MESSAGES_MAX) : 0;
    if (s.unmatched > 0 && count == 0) /* its letters may all be in a dead-letter queue */
        engine_list(e, queue,
                    &(struct list){.state = STATE_DEAD, .with_moved = true, .limit = MESSAGES_MAX},
                    ids, &count);
    for (size_t i = 0; i < count && s.unmatched > 0 && s.bytes < QUEUE_BYTES_MAX &&
                       engine_prefetch_next(e, ids + i, count - i, PREFETCH_VIEW);
         i++)
        examine(e, queue, ids[i], &s);
    if (s.messages > 0 && s.unmatched > 0)
        report(&s, queue, found, ctx);
    *work_bytes += s.bytes;
    json_free(extensions);
}
