#include "engine/inspect/mask_scope.h"

#include "engine/masking.h"
#include "engine/store/key_hashes.h"
#include "engine/store/letter_source.h"
#include "engine/store/queue_records.h"
#include "engine/store/read.h"
#include "model/metadata/envelope.h"
#include "model/policy/policy_extensions.h"
#include "model/scope.h"

/* The links to a deleted queue's mask are stored in the table of the topics' idempotency keys. */
#define LINK_SALT (UINT64_C(1) << 61)
#define LINK_UNTIL INT64_C(253402300799000) /* the year 9999 */

const struct json *queue_mask(const struct engine *e, struct span queue) {
    const struct queue *q = queue.n > 0 ? queue_by_name(&e->st, queue) : NULL;
    return q ? policy_extension(q->extensions, "mask") : NULL;
}

static struct hash128 link_key(const char *kind, uint64_t number) {
    return legacy_key_hash(number | LINK_SALT, span_str(kind));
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

bool trail_entry_has_mask(const struct engine *e, uint64_t number) {
    const struct queue *q = queue_or_heir(e, number);
    return q != NULL && queue_mask(e, span_of(q->name, q->name_bytes)) != NULL;
}

/* Forwarding adds entries without a reason, and sets no origin. */
static bool was_forwarded(struct span trail) {
    for (size_t at = TRAIL_ENTRY_BYTES - 1; at < trail.n; at += TRAIL_ENTRY_BYTES)
        if (trail.p[at] == REASON_NONE)
            return true;
    return false;
}

/* The queues that the message itself names. */
static bool recorded_queues_each(const struct engine *e, const struct message_view *m,
                                 bool (*f)(void *ctx, struct span queue), void *ctx) {
    if (!f(ctx, m->queue) || !f(ctx, m->origin) || !f(ctx, m->source))
        return false;
    /* A message that has returned to its first queue has no origin. Until a redrive, it keeps the mask of the queue where it failed. */
    const bool is_away = m->origin.n > 0 || m->first_origin.n > 0 || was_forwarded(m->trail);
    uint64_t number;
    for (size_t i = 0; (number = trail_queue(m->trail, i)) != 0; i++) {
        const bool applies = is_away || number & MASK_ONLY || number == m->failed_in;
        const struct queue *q = applies ? queue_or_heir(e, number & ~MASK_ONLY) : NULL;
        if (q != NULL && !f(ctx, span_of(q->name, q->name_bytes)))
            return false;
    }
    if (!is_away)
        return true;
    if (!f(ctx, m->first_origin))
        return false;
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

static bool allowed_queues_each(const struct engine *e, struct span queue,
                                bool (*f)(void *ctx, struct span queue), void *ctx) {
    const struct queue *q =
        e->st.topology.has_had_error_queues ? queue_by_name(&e->st, queue) : NULL;
    if (q == NULL || !q->effective.is_error_queue)
        return true;
    for (size_t i = 0; i < json_count(q->allow_from); i++)
        if (!f(ctx, json_string(json_at(q->allow_from, i))))
            return false;
    return true;
}

bool mask_queues_each(const struct engine *e, const struct message_view *m,
                      bool (*f)(void *ctx, struct span queue), void *ctx) {
    return recorded_queues_each(e, m, f, ctx) && allowed_queues_each(e, m->queue, f, ctx);
}

bool mask_kept_queues_each(const struct engine *e, const struct message_view *m,
                           bool (*f)(void *ctx, struct span queue), void *ctx) {
    const bool has_origin = m->source.n > 0 || m->origin.n > 0;
    return has_origin ? recorded_queues_each(e, m, f, ctx) : mask_queues_each(e, m, f, ctx);
}

static bool bound_queues_each(const struct engine *e, const struct exchange *x,
                              const struct dead_topic *topic,
                              bool (*f)(void *ctx, struct span queue), void *ctx) {
    if (x == NULL)
        return true;
    const bool is_keyed = topic->has_key && x->image.type == EXCHANGE_DIRECT;
    for (uint32_t at = is_keyed ? binding_first_of_key(&e->st, x, topic->key) : x->first; at != 0;
         at = is_keyed ? binding_next_of_key(&e->st, at) : binding_at(&e->st, at)->next) {
        const struct binding *b = binding_at(&e->st, at);
        const struct queue *q = b->to_exchange ? NULL : queue_at(&e->st, b->to);
        if (q != NULL && !f(ctx, span_of(q->name, q->name_bytes)))
            return false;
    }
    return true;
}

bool mask_destinations_each(const struct engine *e, struct span queue,
                            bool (*f)(void *ctx, struct span queue), void *ctx) {
    const struct queue *q = queue.n > 0 ? queue_by_name(&e->st, queue) : NULL;
    if (q == NULL)
        return true;
    bool is_complete = f(ctx, q->effective.texts.target);
    const struct dead_topic *topic = &q->effective.dead_topic;
    if (!is_complete || !topic->is_set)
        return is_complete;
    struct span vhost, name;
    scope_split(topic->is_own ? topic->name : queue, &vhost, &name);
    if (!topic->is_own)
        name = topic->name;
    /* The default topic routes to the queue that the key names. */
    struct buf scoped = {.max = SIZE_MAX};
    if (scope_name(vhost, name.n > 0 ? name : topic->key, &scoped))
        is_complete = name.n > 0 ? bound_queues_each(e, exchange_by_name(&e->st, buf_span(&scoped)),
                                                     topic, f, ctx)
                                 : f(ctx, buf_span(&scoped));
    buf_release(&scoped);
    return is_complete;
}

struct message_view mask_view_of(const struct engine *e, const struct slot *s,
                                 const struct record_message *stored) {
    const struct queue *q = queue_at(&e->st, s->queue);
    struct message_view view = {.queue = span_of(q->name, q->name_bytes),
                                .source = slot_source(&e->st, s)};
    view_set_record(&view, stored);
    return view;
}

struct message_view mask_view_of_record(const struct engine *e, const struct record_message *m) {
    const struct queue *q = queue_or_heir(e, m->queue);
    struct message_view view = {0};
    if (q != NULL)
        view.queue = span_of(q->name, q->name_bytes);
    view_set_record(&view, m);
    return view;
}

struct carrying {
    const struct engine *engine;
    struct message_view after; /* with the following trail */
    uint8_t trail[TRAIL_MAX * TRAIL_ENTRY_BYTES];
};

static bool is_other_name(void *name, struct span queue) {
    return !span_equal(*(const struct span *)name, queue);
}

/* False if the trail is full. */
static bool carry_mask_of(void *ctx, struct span queue) {
    struct carrying *c = ctx;
    if (queue_mask(c->engine, queue) == NULL ||
        !recorded_queues_each(c->engine, &c->after, is_other_name, &queue))
        return true;
    return trail_add(c->after.trail, queue_by_name(&c->engine->st, queue)->number | MASK_ONLY,
                     REASON_MANUAL, c->trail, &c->after.trail.n);
}

struct span mask_carry(const struct engine *e, const struct message_view *before,
                       const struct message_view *after,
                       uint8_t buffer[static TRAIL_MAX * TRAIL_ENTRY_BYTES]) {
    if (!e->st.topology.has_had_masks)
        return after->trail;
    struct carrying c = {.engine = e, .after = *after};
    c.after.trail.p = c.trail;
    if (after->trail.n > 0)
        memcpy(c.trail, after->trail.p, after->trail.n);
    if (!mask_kept_queues_each(e, before, carry_mask_of, &c)) {
        c.after.trail.n = 0; /* the masks matter more than the route */
        if (recorded_queues_each(e, after, carry_mask_of, &c))
            (void)mask_kept_queues_each(e, before, carry_mask_of, &c);
    }
    return span_of(memcpy(buffer, c.trail, c.after.trail.n), c.after.trail.n);
}

bool engine_has_masks(const struct engine *e) {
    const struct engine_state *st = &e->st;
    for (uint32_t i = st->topology.has_had_masks ? st->oldest_queue : 0; i != 0;
         i = queue_at(st, i)->newer)
        if (json_count(policy_extension(queue_at(st, i)->extensions, "mask")) > 0)
            return true;
    return false;
}

bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to) {
    return mask_includes(queue_mask(e, to), queue_mask(e, from));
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

void mask_links(const struct queue *q, const struct record_queue *tombstone,
                struct record_topic_key ret[static MASK_LINKS]) {
    uint64_t name_id = legacy_key_hash(0, tombstone->name).lo % LIMIT_ID + 1;
    ret[0] = (struct record_topic_key){link_key("heir", name_id), tombstone->queue, LINK_UNTIL};
    ret[1] = (struct record_topic_key){link_key("name", q->number), name_id, LINK_UNTIL};
}

bool queue_is_tombstone(const struct queue *q) {
    return q->deleted_at && queue_kept(q) + q->count[STATE_DISCARDED] == 0 &&
           policy_extension(q->extensions, "mask") != NULL;
}
