#include "engine/publish/parked_origin.h"

#include "engine/delivery/reports/error_report.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/parking_lot.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/dead_letter_route.h"
#include "engine/inspect/routing/role.h"
#include "engine/inspect/routing/route.h"
#include "engine/store/read.h"
#include "model/scope.h"

#include <assert.h>
#include <ctype.h>
#include <sys/param.h>

void error_queue_read(const struct queue *q, const struct record_message *m,
                      struct republished *ret) {
    struct span vhost, name;
    scope_split(queue_name(q), &vhost, &name);
    const struct message_new content = {
        .payload = m->payload, .headers = m->headers, .key = m->key, .envelope = m->envelope};
    republished_init(ret, name, queue_error_mapping(q), &content);
}

struct attempt_marks error_queue_marks(struct republished *r) {
    struct message_new content = r->message;
    if (r->mapping.unwrap.n > 0)
        content.payload = dialect_prepare(&r->view).value;
    return attempt_marks_read(&content);
}

/* -- the origin -------------------------------------------------------------------------------- */

/* Names in headers belong to the error queue's vhost. The result is valid until the next call. */
static struct span scoped_like(struct engine *e, const struct queue *q, struct span name) {
    struct span vhost, own;
    scope_split(queue_name(q), &vhost, &own);
    return name.n > 0 && scope_name(vhost, name, &e->scoped) ? buf_span(&e->scoped)
                                                             : (struct span){0};
}

/* The queues to which the exchange of `address`, in the vhost of `q`, routes `m` now. None if it picks one at random. */
static const struct routes *route_address(struct engine *e, int64_t now, const struct queue *q,
                                          const struct message_new *m,
                                          const struct envelope *address) {
    struct routes *routes = e->routed;
    routes->n = 0;
    const struct span name = scoped_like(e, q, address->exchange);
    struct exchange *x = name.n > 0 ? exchange_by_name(&e->st, name) : NULL;
    if (x == NULL)
        return routes;
    const struct message_keys keys = {.keys = address->keys,
                                      .count = address->key_count,
                                      .headers = m->headers,
                                      .deaths = address,
                                      .is_dead_letter = true,
                                      .message = m,
                                      .now = now,
                                      .skips_actions = true,
                                      .rule_steps_end = routes->rule_steps + RULE_STEPS_MAX};
    route(&e->st, x, &keys, routes);
    bool is_certain = routes->rule_steps <= keys.rule_steps_end;
    for (size_t i = 0; i < routes->exchange_count; i++)
        is_certain &= routes->exchanges[i]->image.type != EXCHANGE_LOCAL_RANDOM;
    routes->n = is_certain ? routes->n : 0;
    return routes;
}

/* By the routing key that a framework has recorded. */
static const struct routes *route_original(struct engine *e, int64_t now, const struct queue *q,
                                           const struct republished *r, struct span exchange) {
    struct envelope v;
    enum err err = envelope_unpack(r->message.envelope, &v);
    assert(err == OK);
    v.exchange = exchange;
    v.keys[0] = r->routing_key;
    v.key_count = 1;
    v.bcc_count = 0;
    return route_address(e, now, q, &r->message, &v);
}

/* By the address in the envelope of `m`, whose payload may be unread. */
static const struct routes *route_stored(struct engine *e, int64_t now, const struct queue *q,
                                         const struct record_message *m) {
    const struct message_new content = {.payload = m->payload.p != NULL ? m->payload : span_str(""),
                                        .headers = m->headers,
                                        .key = m->key,
                                        .envelope = m->envelope};
    struct envelope v;
    if (envelope_unpack(m->envelope, &v) != OK)
        envelope_init(&v);
    return route_address(e, now, q, &content, &v);
}

static bool is_routed_to(const struct routes *routes, const struct queue *q) {
    for (size_t i = 0; i < routes->n; i++)
        if (routes->queues[i] == q)
            return true;
    return false;
}

bool error_queue_routes_to(struct engine *e, const struct queue *q, const struct republished *r,
                           const struct queue *to) {
    return is_routed_to(route_original(e, 0, q, r, r->exchange), to);
}

bool message_routes_to(struct engine *e, const struct record_message *m, const struct queue *to) {
    return is_routed_to(route_stored(e, 0, to, m), to);
}

/* The message that a redrive sent with this mark, if a consumer has received it. */
static const struct slot *find_redriven(struct engine *e, struct redrive_mark mark) {
    uint32_t i = mark.id != 0 ? slot_find(&e->st, mark.id) : 0;
    const struct slot *s = i != 0 ? slot_at(&e->st, i) : NULL;
    const struct letter *l = s != NULL ? slot_letter(&e->st, s) : NULL;
    if (l == NULL || l->dead_seq != 0 || slot_extra(&e->st, s)->is_outbound ||
        (s->state != STATE_PROCESSING && s->state != STATE_SUCCEEDED))
        return NULL;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    return m.created_at == mark.created_at ? s : NULL;
}

bool arriving_may_write(const struct arriving *a, const struct queue *q) {
    return q != NULL && a->publisher->may_write(a->publisher, queue_name(q));
}

/* The message gets the masks of each queue that it may have come from, even if none of them becomes its origin. */
static void add_masks(struct arriving *a, const struct queue *from) {
    const struct message_view before = {.queue = queue_name(from)};
    const struct message_view after = {.queue = queue_name(a->queue), .trail = a->record.trail};
    a->record.trail = mask_carry(a->engine, &before, &after, a->engine->masked.trail);
}

static struct queue *queue_named(struct arriving *a, struct span own_name) {
    const struct span name = scoped_like(a->engine, a->queue, own_name);
    return name.n > 0 ? queue_by_name(&a->engine->st, name) : NULL;
}

/* The only queue to which `delay` has passed the message on, or NULL. */
static struct queue *queue_after_delay(struct arriving *a, const struct queue *delay,
                                       const struct death *expiry, struct envelope *v) {
    if (!dead_topic_takes(&delay->effective, REASON_EXPIRED))
        return NULL;
    memcpy(v->keys, expiry->keys, sizeof v->keys);
    v->key_count = expiry->key_count;
    v->bcc_count = v->death_count = 0;
    const struct death_info death = {.queue = queue_name(delay), .reason = REASON_EXPIRED};
    struct record_message m = a->record;
    m.trail = (struct span){0};
    struct routes routes = {0};
    dead_letter_route(a->engine, delay, a->now, &death, &m, v, &routes);
    struct queue *next = routes.n == 1 ? routes.queues[0] : NULL;
    routes_release(&routes);
    return next;
}

/* An expiry beside another death took place in a delay queue. */
static struct queue *find_death_queue(struct arriving *a) {
    struct envelope v;
    republished_read_deaths(&a->failure, &v);
    for (const struct death *d = v.deaths; d < v.deaths + v.death_count; d++)
        if (d->reason != REASON_EXPIRED)
            return queue_named(a, d->queue);
    struct queue *q = v.death_count > 0 ? queue_named(a, v.deaths[0].queue) : NULL;
    if (q == NULL || queue_role_of(&a->engine->st, q).has_workers)
        return q;
    return queue_after_delay(a, q, &v.deaths[0], &v);
}

static void add_masks_of(struct arriving *a, const struct slot *s) {
    const struct queue *owner = republish_owner(a->engine, s);
    add_masks(a, queue_at(&a->engine->st, s->queue));
    if (owner != NULL)
        add_masks(a, owner);
}

static bool is_listed(const struct arriving *a, const struct queue *q) {
    return queue_admits(a->queue, queue_name(q));
}

/* Among the queues to which a framework's exchange and routing key lead. */
struct routed_origin {
    struct queue *origin;      /* NULL if that is ambiguous */
    struct queue *only_listed; /* if `allow_from` omits all others */
    struct queue *consumed;    /* the one that the publisher's connection consumes */
    bool is_by_name;           /* the error queue's name has chosen `origin` among several */
};

static struct routed_origin find_routed_origin(struct arriving *a, struct queue *named) {
    const struct routes *routes =
        route_original(a->engine, a->now, a->queue, &a->failure, a->failure.exchange);
    struct routed_origin found = {0};
    size_t count = 0, listed_count = 0;
    for (size_t i = 0; i < routes->n; i++) {
        struct queue *q = routes->queues[i];
        add_masks(a, q);
        if (!republish_may_be_origin(a->queue, q))
            continue;
        found.origin = count++ == 0 ? q : NULL;
        if (is_listed(a, q))
            found.only_listed = listed_count++ == 0 ? q : NULL;
        if (span_equal(queue_name(q), a->publisher->consumed_queue))
            found.consumed = q;
    }
    if (republish_may_be_origin(a->queue, a->redriven_to) && is_routed_to(routes, a->redriven_to)) {
        found.origin = a->redriven_to;
    } else if (republish_may_be_origin(a->queue, named) && is_routed_to(routes, named)) {
        found.origin = named;
        found.is_by_name = count > 1;
    }
    return found;
}

/* For a consumer that acknowledges first. An undeclared queue makes a letter only of a redriven message, whose x-death may be older. */
static struct queue *find_settled_origin(struct arriving *a) {
    struct queue *acked = parking_lot_is_possible(a->queue)
                              ? late_failure_find(a->engine, a->now, a->marks.content).queue
                              : NULL;
    if (a->died_in != NULL)
        add_masks(a, a->died_in);
    if (acked != NULL)
        add_masks(a, acked);
    const bool follows_death = republish_may_be_origin(a->queue, a->died_in) &&
                               (acked == NULL || a->queue->effective.is_error_queue);
    struct queue *origin = follows_death ? a->died_in : acked;
    return republish_may_be_origin(a->queue, origin) ? origin : NULL;
}

/* The queue that `allow_from` chooses among the routed ones, unless there is a sign of another. */
static struct queue *break_tie(struct arriving *a, const struct routed_origin *routed) {
    struct queue *listed = routed->only_listed;
    if (listed == NULL)
        return NULL;
    if (a->candidates.count > 0)
        return candidates_contain(&a->candidates, listed->number) ? listed : NULL;
    return routed->consumed != NULL ? routed->consumed : listed;
}

/* The length of the name of `q` if it is a run of whole words in the name of `lot`, as in "orders.dlq" or "error.orders"; otherwise 0. */
static size_t length_in_name(const struct queue *lot, const struct queue *q) {
    struct span vhost, text, name;
    scope_split(queue_name(lot), &vhost, &text);
    scope_split(queue_name(q), &vhost, &name);
    for (size_t start = 0, end = name.n; end <= text.n; start++, end++)
        if ((start == 0 || !isalnum(text.p[start - 1])) &&
            (end == text.n || !isalnum(text.p[end])) &&
            span_equal(span_of(text.p + start, name.n), name))
            return name.n;
    return 0;
}

/* True if more than equal content shows that the message in flight has failed. */
static bool is_match_confirmed(struct arriving *a) {
    struct engine *e = a->engine;
    struct record_event report;
    return a->holds_original || a->copied_from == a->died_in || a->copied_from == a->named ||
           slot_is_followed(&e->st, a->copied) ||
           (slot_extra(&e->st, a->copied)->error != 0 &&
            error_find_specific(e, a->copied, false, &report));
}

/* Another subscriber may have received the same message, and acknowledged it before its copy arrived. Adds those that may use this error
 * queue to the candidates, and returns true if there are any. */
static bool add_other_subscribers(struct arriving *a) {
    struct engine *e = a->engine;
    struct record_message original;
    read_message_head(e, a->copied, &e->message, &original);
    original.payload = a->record.payload;
    const struct routes *routes = route_stored(e, a->now, a->copied_from, &original);
    const size_t own_length = length_in_name(a->queue, a->copied_from);
    bool has_others = false;
    for (size_t i = 0; i < routes->n; i++) {
        const struct queue *q = routes->queues[i];
        const bool uses_other_lot = (q->parking_lot != 0 && q->parking_lot != a->queue->number) ||
                                    length_in_name(a->queue, q) < own_length;
        if (q == a->copied_from || uses_other_lot || !republish_may_be_origin(a->queue, q) ||
            !is_listed(a, q) || !queue_role_of(&e->st, q).has_workers || !arriving_may_write(a, q))
            continue;
        add_masks(a, q);
        candidates_add(&a->candidates, q->number);
        has_others = true;
    }
    return has_others;
}

/* The queue that the evidence shows, even if `allow_from` omits it. */
static struct queue *find_origin(struct arriving *a) {
    const struct republished *r = &a->failure;
    const bool lacks_origin = a->redriven != NULL && r->is_symfony && !a->is_declared;
    struct queue *named = lacks_origin ? a->redriven_to : a->named;
    const bool is_certain = named != NULL && (lacks_origin || !r->is_queue_inferred);
    if (is_certain || (named != NULL && named->deleted_at)) /* no route leads to a deleted queue */
        add_masks(a, named);
    if (is_certain || a->is_declared)
        return republish_may_be_origin(a->queue, named) ? named : NULL;
    const struct routed_origin routed =
        r->is_failure ? find_routed_origin(a, named) : (struct routed_origin){0};
    /* The error queue's name and the publisher contradict each other. */
    if (routed.is_by_name && a->holds_original && a->copied_from != NULL && a->copied_from != named)
        return NULL;
    if (routed.origin == NULL && a->copied_from != NULL && !is_match_confirmed(a) &&
        add_other_subscribers(a))
        return NULL;
    struct queue *origin = routed.origin != NULL ? routed.origin : a->copied_from;
    if (origin == NULL)
        origin = find_settled_origin(a);
    return origin != NULL ? origin : break_tie(a, &routed);
}

/* The topic that a framework names is an exchange if it has several subscribers. */
static void add_routed_candidates(struct arriving *a) {
    const struct republished *r = &a->failure;
    const struct routes *routes =
        route_original(a->engine, a->now, a->queue, r, r->exchange.n > 0 ? r->exchange : r->queue);
    /* The listed subscribers are no candidates if the evidence shows others. */
    bool has_unlisted = false;
    for (size_t i = 0; i < a->candidates.count; i++)
        has_unlisted |= !is_listed(a, queue_by_number(&a->engine->st, a->candidates.queues[i]));
    for (size_t i = 0; i < routes->n; i++) {
        const struct queue *q = routes->queues[i];
        add_masks(a, q);
        if (!has_unlisted && !q->effective.archive.is_set && republish_may_be_origin(a->queue, q) &&
            is_listed(a, q) && arriving_may_write(a, q))
            candidates_add(&a->candidates, q->number);
    }
}

struct queue *arriving_find_origin(struct arriving *a) {
    struct engine *e = a->engine;
    struct queue *origin = find_origin(a);
    if (origin != NULL && !is_listed(a, origin)) {
        a->unlisted_origin = origin;
        origin = NULL;
    }
    if (origin != NULL) {
        /* The subscriber that failed may have acknowledged first, so an origin that was only matched takes no mask away. */
        if (origin == a->copied_from && origin != a->named && e->st.topology.has_had_masks)
            add_routed_candidates(a);
        a->candidates.count = 0;
    } else {
        if (a->copied_from != NULL)
            candidates_add(&a->candidates, a->copied_from->number);
        if (arriving_may_write(a, a->unlisted_origin))
            candidates_add(&a->candidates, a->unlisted_origin->number);
        add_routed_candidates(a);
    }
    a->record.trail = candidates_write(e, &a->candidates, a->record.trail, e->masked.trail);
    return origin;
}

/* -- the original ------------------------------------------------------------------------------ */

static struct copy_route route_to_error_queue(void *ctx, const struct slot *original) {
    const struct arriving *a = ctx;
    (void)original;
    return (struct copy_route){.enters_error_queue = true,
                               .enters_redriven_queue = parking_lot_is_possible(a->queue)};
}

static struct copy_query query_of(struct arriving *a) {
    return (struct copy_query){.publisher = a->publisher,
                               .marks = a->marks,
                               .error_queue = a->queue,
                               .died_in = a->died_in,
                               .named = a->named,
                               .is_declared = a->is_declared && a->named != NULL,
                               .route = route_to_error_queue,
                               .ctx = a};
}

/* The mark names the message that was redriven. After a retry, or without a mark, the content identifies the one in flight. */
static const struct slot *find_original(struct arriving *a) {
    struct engine *e = a->engine;
    const struct slot *marked = find_redriven(e, a->failure.mark);
    if ((marked != NULL && marked->is_resent && !marked->has_successor) ||
        (e->st.resent_in_flight == 0 && !e->republish->has_had_retry_rejected))
        return marked;
    const struct copy_query query = query_of(a);
    const struct slot *s = republish_match(e, &query).original;
    if (s != NULL && slot_is_followed(&e->st, s))
        return s;
    if (s != NULL) {
        struct predecessor p = predecessor_of(e, SUCCESSOR_FAILURE_COPY, s, NULL, 0);
        predecessor_hand_over(e, &p, true);
    }
    return marked;
}

void arriving_init(struct engine *e, int64_t now, const struct publisher *publisher,
                   const struct record_message *record, struct arriving *ret) {
    *ret = (struct arriving){.engine = e,
                             .now = now,
                             .queue = queue_by_number(&e->st, record->queue),
                             .publisher = publisher,
                             .record = *record};
    error_queue_read(ret->queue, record, &ret->failure);
    struct republished *r = &ret->failure;
    ret->marks = error_queue_marks(r);
    ret->named = queue_named(ret, r->queue);
    ret->is_declared = r->is_queue_listed || (r->is_queue_mapped && ret->named != NULL);
    ret->died_in = find_death_queue(ret);
}

/* NULL if there is none, or the match is ambiguous. */
static const struct slot *find_copied(struct arriving *a) {
    const struct copy_query query = query_of(a);
    const struct copy_match match = republish_find_origin(a->engine, &query);
    for (size_t i = 0; i < match.plausible_count; i++)
        add_masks_of(a, republish_candidate(a->engine, i));
    for (size_t i = 0; i < match.tied_count; i++) {
        const struct slot *s = republish_candidate(a->engine, i);
        candidates_add(&a->candidates, republish_owner(a->engine, s)->number);
        if (s->is_resent) /* so that `redrive_limit` holds */
            a->redrive_count = MAX(a->redrive_count, slot_letter(&a->engine->st, s)->redrive_count);
    }
    a->holds_original = match.is_held_by_publisher;
    return match.original;
}

void arriving_match_in_flight(struct arriving *a, const struct slot *original) {
    if (original != NULL)
        add_masks_of(a, original);
    const struct slot *copied = original != NULL ? original : find_copied(a);
    struct queue *owner = copied != NULL ? republish_owner(a->engine, copied) : NULL;
    if (republish_may_be_origin(a->queue, owner) && arriving_may_write(a, owner)) {
        a->copied = copied;
        a->copied_from = owner;
    }
    a->redriven = original != NULL ? original : find_original(a);
    a->redriven_to = a->redriven != NULL ? republish_home(a->engine, a->redriven) : NULL;
}
