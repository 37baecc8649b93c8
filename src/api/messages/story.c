#include "api/messages/story.h"

#include "api/messages/trace_view.h"
#include "api/view.h"
#include "base/kept.h"
#include "engine/application_frames.h"
#include "engine/messages.h"

#include <assert.h>
#include <string.h>

/* A story is bounded by what cleaning carries on, but a young one may be longer: the newest lines
 * of an endless one are left out. */
enum { STORY_BYTES_MAX = 2 * LIMIT_REPLY };

struct name {
    uint8_t bytes[LIMIT_WORKER];
    size_t n;
};

struct story {
    struct json_writer *w;
    unsigned flags;
    const struct json *frame_rules;
    size_t end; /* of the reply: where it grows no more */
    uint64_t count;
    /* the newest claim: */
    uint32_t attempt; /* 0 = none */
    int64_t claimed_at;
    struct name worker, worker_version;
};

static struct name name_copy(struct span text) {
    struct name name = {.n = text.n < LIMIT_WORKER ? text.n : LIMIT_WORKER};
    if (name.n > 0)
        memcpy(name.bytes, text.p, name.n);
    return name;
}

static struct span name_span(const struct name *name) {
    return span_of(name->bytes, name->n);
}

/* True for what a person or a job did; all else is the work of the server and its workers. */
static bool is_act(enum event e) {
    switch (e) {
    case EVENT_REPLAYED:
    case EVENT_REDRIVEN:
    case EVENT_EDITED:
    case EVENT_PATCHED:
    case EVENT_DISCARDED:
    case EVENT_UNDISCARDED:
    case EVENT_RECALLED:
        return true;
    case EVENT_NONE:
    case EVENT_WITHDRAWN:
    case EVENT_CLAIMED:
    case EVENT_FAILED:
    case EVENT_LEASE_EXPIRED:
    case EVENT_RELEASED:
    case EVENT_EXPIRED:
    case EVENT_DEAD_LETTERED:
    case EVENT_SUCCEEDED:
        return false;
    }
    return false;
}

/* True for the line that ends the newest claim. */
static bool ends_claim(const struct story *s, const struct history_entry *entry) {
    return s->attempt != 0 && entry->attempt == s->attempt && entry->event != EVENT_CLAIMED &&
           !is_act(entry->event);
}

static void put_who(const struct story *s, const struct history_entry *entry) {
    if (is_act(entry->event)) {
        view_text_if_any(s->w, "actor", entry->worker);
        return;
    }
    bool is_end = ends_claim(s, entry);
    struct span worker = entry->worker, version = entry->worker_version;
    if (is_end && worker.n == 0)
        worker = name_span(&s->worker);
    if (is_end && version.n == 0)
        version = name_span(&s->worker_version);
    view_text_if_any(s->w, "worker", worker);
    view_text_if_any(s->w, "worker_version", version);
}

/* An export has only the excuse. The rest follows from it. */
static void put_counted(const struct story *s, const struct history_entry *entry) {
    const bool is_free = entry->excuse != EXCUSE_NONE, is_export = s->flags & VIEW_EXACT;
    if ((is_free || entry->is_counted) && !is_export)
        view_flag(s->w, "counted", !is_free);
    if (is_free)
        view_str(s->w, "excuse", excuse_name(entry->excuse));
    if (is_free && !is_export)
        view_str(s->w, "excuse_summary", excuse_summary(entry->excuse));
}

static void put_line(void *ctx, const struct history_entry *entry) {
    struct story *s = ctx;
    struct json_writer *w = s->w;
    if (w->out->n > s->end)
        return;
    json_begin(w, '{');
    view_number(w, "attempt", entry->attempt);
    view_str(w, "event", entry->is_unconfirmed ? "not_returned" : event_name(entry->event));
    view_time_as(w, "at", entry->at, s->flags);
    put_counted(s, entry);
    put_who(s, entry);
    view_text_if_any(w, "error_class", entry->error_class);
    view_text_if_any(w, "error", entry->error);
    view_text_if_any(w, "detail", entry->detail);
    if (s->flags & VIEW_TRACES)
        view_trace(w, entry->detail, s->frame_rules);
    view_text_if_any(w, "fingerprint", entry->fingerprint);
    if (ends_claim(s, entry) && entry->at >= s->claimed_at)
        view_number(w, "duration_ms", (uint64_t)(entry->at - s->claimed_at));
    if (entry->next_at != 0)
        view_time_as(w, "next_at", entry->next_at, s->flags);
    json_end(w, '}');
    s->count++;

    if (entry->event == EVENT_CLAIMED) {
        s->attempt = entry->attempt;
        s->claimed_at = entry->at;
        s->worker = name_copy(entry->worker);
        s->worker_version = name_copy(entry->worker_version);
    } else if (ends_claim(s, entry)) {
        s->attempt = 0;
    }
}

enum err story_write(struct engine *e, struct span queue, uint64_t id, unsigned flags,
                     struct json_writer *w, uint64_t *ret_count, uint32_t *ret_omitted) {
    struct story s = {.w = w, .flags = flags, .end = w->out->n + STORY_BYTES_MAX};
    struct message_view m;
    if ((flags & VIEW_TRACES) && engine_message_in_parts(e, queue, id, &m, NULL) == OK)
        s.frame_rules = engine_frame_rules(e, m.source.n > 0 ? m.source : queue);
    const struct json_writer before = *w;
    size_t n = w->out->n;
    json_begin(w, '[');
    enum err result = engine_history(e, queue, id, put_line, &s, ret_omitted);
    if (result != OK) {
        *w = before;
        w->out->n = n;
        return result;
    }
    json_end(w, ']');
    *ret_count = s.count;
    return OK;
}

void story_write_message(struct engine *e, const struct message_view *m, unsigned flags,
                         int64_t now, struct json_writer *w) {
    struct kept queue;
    uint64_t count;
    uint32_t omitted = 0;
    keep(&queue, m->queue);
    json_begin(w, '{');
    view_message_members(m, flags, now, w);
    json_name(w, "attempts");
    enum err err = story_write(e, kept(&queue), m->id, flags, w, &count, &omitted);
    assert(err == OK);
    view_number(w, "attempts_total", m->deliveries);
    view_number(w, "attempts_omitted", omitted);
    json_end(w, '}');
}

struct refusal {
    int64_t at; /* 0: none */
    struct buf error;
};

static void track_refusal(void *ctx, const struct history_entry *entry) {
    struct refusal *r = ctx;
    if (entry->event == EVENT_FAILED || entry->event == EVENT_SUCCEEDED)
        r->at = 0; /* the broker has accepted it since */
    if (entry->event != EVENT_WITHDRAWN || entry->error_class.n == 0)
        return;
    r->at = entry->at;
    buf_clear(&r->error);
    buf_add_span(&r->error, entry->error);
}

void story_write_refusal(struct engine *e, const struct message_view *m, struct json_writer *w) {
    if (!m->is_letter || m->provenance.n == 0)
        return;
    struct kept queue;
    keep(&queue, m->queue);
    struct refusal r = {.error.max = SIZE_MAX};
    uint32_t omitted;
    if (engine_history(e, kept(&queue), m->id, track_refusal, &r, &omitted) == OK && r.at != 0) {
        json_name(w, "refusal");
        json_begin(w, '{');
        view_time(w, "at", r.at);
        view_text(w, "error", buf_span(&r.error));
        json_end(w, '}');
    }
    buf_release(&r.error);
}
