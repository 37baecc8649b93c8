#include "engine/masking.h"

#include "base/glob.h"
#include "engine/dead_letters/envelopes.h"
#include "engine/dead_letters/letter_source.h"
#include "engine/routing/topic_keys.h"
#include "engine/sources/schemas.h"
#include "model/mask.h"
#include "model/metadata/envelope.h"
#include "model/policy/policy_extensions.h"
#include "model/scope.h"

#include <assert.h>

static_assert(MASK_PAYLOAD_BYTES <= LIMIT_PAYLOAD_AT_ONCE, "an unread payload is never parsed");

/* The links to a deleted queue's mask are stored in the table of the topics' idempotency keys. */
#define LINK_SALT (UINT64_C(1) << 61)
#define LINK_UNTIL INT64_C(253402300799000) /* the year 9999 */

static const struct json *mask_of(const struct engine *e, struct span queue) {
    const struct queue *q = queue.n > 0 ? queue_by_name(&e->st, queue) : NULL;
    return q ? policy_extension(q->extensions, "mask") : NULL;
}

static struct hash128 link_key(const char *kind, uint64_t number) {
    return key_hash(number | LINK_SALT, span_str(kind));
}

static uint64_t follow_link(const struct engine *e, const char *kind, uint64_t number) {
    const struct topic_key *link = topic_key_by_hash(&e->st.topology.keys, link_key(kind, number));
    return link != NULL ? link->image.id : 0;
}

/* The queue with this number or, after its deletion, the one that has inherited its mask. */
static const struct queue *queue_or_heir(const struct engine *e, uint64_t number) {
    uint64_t name_id = follow_link(e, "name", number);
    return queue_by_number(&e->st, name_id != 0 ? follow_link(e, "heir", name_id) : number);
}

/* Forwarding adds entries without a reason, and sets no origin. */
static bool was_forwarded(struct span trail) {
    for (size_t at = TRAIL_ENTRY_BYTES - 1; at < trail.n; at += TRAIL_ENTRY_BYTES)
        if (trail.p[at] == REASON_NONE)
            return true;
    return false;
}

bool mask_queues_each(const struct engine *e, const struct message_view *m,
                      bool (*f)(void *ctx, struct span queue), void *ctx) {
    if (!f(ctx, m->queue) || !f(ctx, m->origin) || !f(ctx, m->source))
        return false;
    if (m->origin.n == 0 && !was_forwarded(m->trail))
        return true;
    if (!f(ctx, m->first_origin))
        return false;
    for (size_t i = 0; trail_queue(m->trail, i) != 0; i++) {
        const struct queue *q = queue_or_heir(e, trail_queue(m->trail, i));
        if (q != NULL && !f(ctx, span_of(q->name, q->name_bytes)))
            return false;
    }
    /* x-death also names the queues that did not fit the trail. */
    struct envelope v;
    if (envelope_unpack(m->envelope, &v) != OK)
        return true;
    struct span vhost, name;
    scope_split(m->origin.n > 0 ? m->origin : m->queue, &vhost, &name);
    struct buf scoped;
    buf_init(&scoped, SIZE_MAX);
    bool is_complete = true;
    for (unsigned i = 0; is_complete && i < v.death_count; i++)
        if (!span_equal(v.deaths[i].queue, name) && scope_name(vhost, v.deaths[i].queue, &scoped))
            is_complete = f(ctx, buf_span(&scoped));
    buf_release(&scoped);
    return is_complete;
}

struct collection {
    const struct engine *engine;
    struct mask *mask;
    const struct json *last; /* a queue is often named several times in a row */
};

static bool add_mask_of(void *ctx, struct span queue) {
    struct collection *c = ctx;
    const struct json *entries = mask_of(c->engine, queue);
    if (entries != NULL && entries != c->last) {
        mask_add(c->mask, entries);
        c->last = entries;
    }
    return true;
}

void mask_compile(const struct engine *e, const struct message_view *m, struct mask *ret) {
    (void)mask_queues_each(e, m, add_mask_of, &(struct collection){.engine = e, .mask = ret});
}

static bool has_no_mask(void *engine, struct span queue) {
    return json_count(mask_of(engine, queue)) == 0;
}

/* The response of a webhook can quote masked values, in any encoding. */
static bool is_response(struct span error_class, struct span detail) {
    return detail.n > 0 && glob_match(span_str("Http*"), error_class) &&
           error_class.n == strlen("Http422");
}

struct span mask_detail(struct engine *e, const struct slot *s, struct span error_class,
                        struct span detail) {
    if (!is_response(error_class, detail))
        return detail;
    const struct queue *q = queue_at(&e->st, s->queue);
    struct buf storage; /* the caller may hold a view in the engine's buffers */
    buf_init(&storage, SIZE_MAX);
    struct record_message stored;
    read_message_but(e, s, 0, &storage, &stored);
    const struct message_view m = {.queue = span_of(q->name, q->name_bytes),
                                   .origin = stored.origin,
                                   .first_origin = stored.first_origin,
                                   .trail = stored.trail,
                                   .source = slot_source(&e->st, s),
                                   .envelope = stored.envelope};
    bool is_visible = mask_queues_each(e, &m, has_no_mask, e);
    buf_release(&storage);
    return is_visible ? detail : span_str(MASK_PLACEHOLDER);
}

void engine_mask(struct engine *e, struct message_view *m) {
    if (is_response(m->error_class, m->detail) && !mask_queues_each(e, m, has_no_mask, e)) {
        m->detail = span_str(MASK_PLACEHOLDER);
        m->is_masked = true;
    }
    const struct span headers = m->headers;
    struct mask mask = {0};
    mask_compile(e, m, &mask);
    if (mask.payload.count > 0 && m->decoded == NULL)
        engine_decode(e, m);
    reader_open(&e->reader, m, &mask);
    mask_release(&mask);
    if (m->headers.p != headers.p) { /* the envelope has a typed copy of them */
        struct record_message copy = {.headers = headers, .envelope = m->envelope};
        change_headers(e, &copy, m->headers);
        m->envelope = copy.envelope;
    }
}

void engine_unwrap(struct engine *e, struct message_view *m) {
    reader_unwrap(&e->reader, m);
}

bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to) {
    return mask_includes(mask_of(e, to), mask_of(e, from));
}

bool mask_tombstone(const struct engine *e, const struct queue *q, struct buf *storage,
                    struct record_queue *ret) {
    const struct json *mask = policy_extension(q->extensions, "mask");
    if (mask == NULL)
        return false;
    buf_add(storage, q->name, q->name_bytes);
    buf_add_str(storage, "{\"mask\":");
    json_dump(mask, storage);
    buf_add_byte(storage, '}');
    const struct policy_texts texts = {
        .extensions = span_of(storage->p + q->name_bytes, storage->n - q->name_bytes)};
    *ret = new_queue(e, q->created_at, span_of(storage->p, q->name_bytes), NULL, &texts);
    ret->deleted_at = q->created_at != 0 ? q->created_at : 1; /* a test clock starts at 0 */
    return true;
}

size_t mask_links(const struct engine *e, const struct queue *q,
                  const struct record_queue *tombstone, struct record_topic_key *ret) {
    uint64_t name_id = key_hash(0, tombstone->name).lo % LIMIT_ID + 1;
    bool is_in_trails = q->ledger.moved_out > 0 || q->effective.forward_to.n > 0;
    if (!log_allows_format(e->log, SOURCE_FORMAT) ||
        (!is_in_trails && follow_link(e, "heir", name_id) == 0))
        return 0;
    ret[0] = (struct record_topic_key){link_key("heir", name_id), tombstone->queue, LINK_UNTIL};
    ret[1] = (struct record_topic_key){link_key("name", q->number), name_id, LINK_UNTIL};
    return is_in_trails ? 2 : 1;
}

bool queue_is_tombstone(const struct queue *q) {
    return q->deleted_at && queue_dead(q) + q->count[STATE_DISCARDED] == 0 &&
           policy_extension(q->extensions, "mask") != NULL;
}
