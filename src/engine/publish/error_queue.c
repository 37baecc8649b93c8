#include "engine/publish/error_queue.h"

#include "base/mem.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/dead_letters/target.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/dead_letter_route.h"
#include "engine/inspect/routing/role.h"
#include "engine/inspect/routing/route.h"
#include "engine/store/append.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"
#include "model/dialect/republished.h"
#include "model/metadata/envelope.h"
#include "model/metadata/told.h"
#include "model/scope.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#define REPORT_BYTES_MAX (LIMIT_ERROR_CLASS + LIMIT_ERROR + LIMIT_DETAIL)
#define ADDRESS_BYTES_MAX (4 * (size_t)ENVELOPE_TEXT) /* of a packed death with one key */

static struct span name_of(const struct queue *q) {
    return span_of(q->name, q->name_bytes);
}

void error_queue_read(const struct queue *q, const struct record_message *m,
                      struct republished *ret) {
    struct span vhost, name;
    scope_split(name_of(q), &vhost, &name);
    const struct message_new content = {
        .payload = m->payload, .headers = m->headers, .key = m->key, .envelope = m->envelope};
    republished_init(ret, name, &content);
}

/* -- the origin -------------------------------------------------------------------------------- */

/* Names in headers belong to the error queue's vhost. The result is valid until the next call. */
static struct span scoped_like(struct engine *e, const struct queue *q, struct span name) {
    struct span vhost, own;
    scope_split(name_of(q), &vhost, &own);
    return name.n > 0 && scope_name(vhost, name, &e->scoped) ? buf_span(&e->scoped)
                                                             : (struct span){0};
}

/* The queues that the message's original exchange and routing key lead to now. None if the exchange picks one at random. */
static const struct routes *route_original(struct engine *e, int64_t now, const struct queue *q,
                                           const struct republished *r) {
    struct routes *routes = e->routed;
    routes->n = 0;
    const struct span name = scoped_like(e, q, r->exchange);
    struct exchange *x = name.n > 0 ? exchange_by_name(&e->st, name) : NULL;
    if (x == NULL)
        return routes;
    struct envelope v;
    enum err err = envelope_unpack(r->message.envelope, &v);
    assert(err == OK);
    const struct message_keys keys = {.keys = &r->routing_key,
                                      .count = 1,
                                      .headers = r->message.headers,
                                      .deaths = &v,
                                      .is_dead_letter = true,
                                      .message = &r->message,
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

static bool is_routed_to(const struct routes *routes, const struct queue *q) {
    for (size_t i = 0; i < routes->n; i++)
        if (routes->queues[i] == q)
            return true;
    return false;
}

bool error_queue_routes_to(struct engine *e, const struct queue *q, const struct republished *r,
                           const struct queue *to) {
    return is_routed_to(route_original(e, 0, q, r), to);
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

struct arriving {
    struct engine *engine;
    int64_t now;
    const struct queue *queue; /* the error queue */
    struct republished failure;
    const struct publisher *publisher;
    struct attempt_marks marks;
    struct queue *died_in; /* according to x-death, or NULL */
    /* The owner of the message in flight that it copies; NULL without one, or if the match is ambiguous. */
    struct queue *copied_from;
    const struct slot *copied;
    const struct slot *redriven; /* or NULL */
    struct queue *redriven_to;   /* its home */
    uint16_t redrive_count;
    struct record_message record;
};

static bool may_write(const struct arriving *a, const struct queue *q) {
    return q != NULL && a->publisher->may_write(a->publisher, name_of(q));
}

/* The message gets the masks of each queue that it may have come from, even if none of them becomes its origin. */
static void add_masks(struct arriving *a, const struct queue *from) {
    const struct message_view before = {.queue = name_of(from)};
    const struct message_view after = {.queue = name_of(a->queue), .trail = a->record.trail};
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
    const struct death_info death = {.queue = name_of(delay), .reason = REASON_EXPIRED};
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

/* Of the queues to which a framework's exchange and routing key lead. NULL if that is ambiguous. */
static struct queue *find_routed_origin(struct arriving *a, struct queue *named) {
    const struct routes *routes = route_original(a->engine, a->now, a->queue, &a->failure);
    struct queue *found = NULL, *redriven_to = NULL;
    size_t count = 0;
    for (size_t i = 0; i < routes->n; i++) {
        struct queue *q = routes->queues[i];
        add_masks(a, q);
        if (!republish_may_be_origin(a->queue, q))
            continue;
        found = q;
        count++;
        if (a->redriven_to == q)
            redriven_to = q;
    }
    if (redriven_to != NULL)
        return redriven_to;
    if (republish_may_be_origin(a->queue, named) && is_routed_to(routes, named))
        return named;
    return count == 1 ? found : NULL;
}

/* NULL if the origin is unknown or ambiguous. */
static struct queue *find_origin(struct arriving *a) {
    struct engine *e = a->engine;
    const struct republished *r = &a->failure;
    const bool lacks_origin = a->redriven != NULL && r->is_symfony;
    struct queue *named = lacks_origin ? a->redriven_to : queue_named(a, r->queue);
    const bool is_certain = named != NULL && (lacks_origin || !r->is_queue_inferred);
    if (is_certain || (named != NULL && named->deleted_at)) /* no route leads to a deleted queue */
        add_masks(a, named);
    if (is_certain)
        return republish_may_be_origin(a->queue, named) ? named : NULL;
    struct queue *origin = r->is_failure ? find_routed_origin(a, named) : NULL;
    if (origin != NULL || a->copied_from != NULL)
        return origin != NULL ? origin : a->copied_from;
    origin = a->died_in;
    if (origin == NULL && a->queue->has_resent_letters) /* its consumer acknowledges first */
        origin = late_failure_origin(e, a->now, a->marks.content);
    if (origin != NULL)
        add_masks(a, origin);
    return republish_may_be_origin(a->queue, origin) ? origin : NULL;
}

/* -- arrival ----------------------------------------------------------------------------------- */

static size_t report_bytes_max(const struct message_new *m) {
    size_t bytes = LIMIT_ERROR_CLASS + 2 * (m->headers.n + m->envelope.n + m->payload.n);
    return bytes < REPORT_BYTES_MAX ? bytes : REPORT_BYTES_MAX;
}

/* True if it has a framework's failure headers, on a server with an error queue. */
static bool reports_failure(const struct engine *e, const struct message_new *m) {
    return e->st.topology.has_had_error_queues && told_is_failure(m->headers) &&
           attempt_marks_read(m).is_failure;
}

size_t error_queue_room(const struct engine *e, int64_t now, const struct queue *q,
                        const struct message_new *m, size_t message_bytes) {
    const bool may_be_resent = e->st.resent_in_flight > 0 || late_failure_is_possible(e, now);
    const bool may_be_letter = q->effective.is_error_queue ||
                               (may_be_resent && (q->has_resent_letters || reports_failure(e, m)));
    if (!may_be_letter || !log_allows_format(e->log, SOURCE_FORMAT))
        return 0;
    /* The message, its error and its cause are written for both queues. */
    size_t room = message_bytes + 2 * (LOG_DEATH_ROOM + ADDRESS_BYTES_MAX + report_bytes_max(m));
    if (late_failure_is_possible(e, now))
        room += LATE_FAILURE_BYTES_MAX;
    size_t others = message_bytes + m->payload.n + 2 * LOG_DEATH_ROOM;
    return room + others <= log_frame_bytes_max(e->log) ? room : 0;
}

/* The mark is only written when a letter leaves an error queue, so it misses later redrives. Frameworks also copy it to the
 * messages that a handler sends, which fail in other queues and were never redriven. */
static uint16_t count_redrives(const struct arriving *a, const struct queue *origin) {
    const uint16_t marked = a->failure.mark.redrive_count;
    const struct slot *s = a->redriven;
    if (s == NULL && origin != NULL && origin == a->copied_from)
        s = a->copied;
    if (s == NULL)
        return marked;
    /* A listener parks a successor of the marked message, from a queue of its own. */
    const bool is_successor = marked > 0 && s == a->copied && s->id != a->failure.mark.id;
    if (s == a->redriven && origin != NULL && a->redriven_to != origin && !is_successor)
        return 0;
    const struct letter *l = slot_letter(&a->engine->st, s);
    return l != NULL ? MAX(l->redrive_count, marked) : marked;
}

/* Completes the `image` of a letter, and appends its cause group in `stored_in`. Returns the masked facts. */
static struct failure_facts append_cause(const struct arriving *a, const struct queue *stored_in,
                                         const struct queue *owner, bool stays,
                                         struct message_image *image) {
    struct engine *e = a->engine;
    struct failure_facts facts = {.queue = name_of(owner),
                                  .reason = REASON_REJECTED,
                                  .error_class = a->failure.error_class,
                                  .error = a->failure.error,
                                  .detail = a->failure.detail};
    struct message_view original = {.queue = name_of(a->queue), .source = name_of(owner)};
    view_set_record(&original, &a->record);
    struct message_view content = original;
    facts = mask_cause_of_new(e, original, error_group_by_content(e, &content, facts));
    struct group_choice choice;
    group_choose_for(e, a->now, stored_in, &facts, (struct group_subject){.view = &original},
                     (struct span){0}, stays, &choice);
    if (choice.image.first_seen == 0) /* an adoption is no death that would date a new cause */
        choice.image.first_seen = choice.image.last_seen = a->now;
    group_append(e, &choice);
    image->reason = facts.reason;
    image->first_failed_at = a->now;
    image->letter.died_at = a->now;
    image_inherit_redrives(image, a->redrive_count);
    image->letter.group = choice.group;
    image->letter.version = choice.version;
    return facts;
}

static void set_error(const struct republished *r, struct record_event *ev) {
    ev->error_class = r->error_class;
    ev->error = r->error;
    ev->detail = r->detail;
}

static void append_error(const struct arriving *a, uint64_t previous) {
    struct record_history line = {
        .id = a->record.id,
        .is_error = true,
        .event = {.event = EVENT_FAILED, .at = a->now, .previous = previous}};
    set_error(&a->failure, &line.event);
    uint64_t position;
    append_history(a->engine, &line, &position);
}

/* Without an origin, the error queue owns the letter. */
static void append_own_letter(struct arriving *a) {
    image_transition(a->engine, &a->record.image, ON_ADOPT);
    (void)append_cause(a, a->queue, a->queue, true, &a->record.image);
    append_message(a->engine, &a->record);
    append_error(a, 0);
    const struct engine_state *st = &a->engine->st;
    health_note_adopted(a->engine, queue_at(st, a->queue->place), a->publisher,
                        group_by_number(st, a->record.image.letter.group), a->now);
}

/* The consumer is about to acknowledge the resent message, which must not count as a success of the redrive. `successor` is NULL if the
 * new letter is not recorded as a failure in its origin. */
static void replace_redriven(struct arriving *a, struct record_message *successor) {
    struct engine *e = a->engine;
    if (a->redriven == NULL || !slot_is_followed(&e->st, a->redriven))
        return;
    struct record_message original;
    read_message_head(e, a->redriven, &e->message, &original);
    struct predecessor p = predecessor_of(e, SUCCESSOR_FAILURE_COPY, a->redriven, &original, 1);
    predecessor_hand_over(e, &p, successor == NULL);
    if (successor != NULL) {
        message_derive(e, &p, successor);
        successor_join_job(e, &p, successor);
        a->record.trail = successor->trail;
    }
}

/* Appends the message as one of its origin, with the settings that a redrive restores. */
static void append_in_origin(struct arriving *a, const struct queue *origin,
                             const struct message_new *m) {
    struct record_message settings;
    message_for(a->engine, origin, a->now, m, &settings);
    a->record.ttl_ms = settings.ttl_ms;
    struct record_message r = a->record;
    r.queue = origin->number;
    r.idempotency_until = 0;
    r.image = (struct message_image){.max_retries = settings.image.max_retries,
                                     .priority = settings.image.priority,
                                     .updated_at = a->now,
                                     .has_letter = true,
                                     .letter.version = VERSION_NONE};
    if (a->redriven_to == origin)
        replace_redriven(a, &r);
    append_message(a->engine, &r);
}

/* A redrive takes the exchange and routing key from x-death. A copy without it, and without a framework's headers, therefore gets an
 * entry for its original, whose consumer may dispatch or retry by them. `storage` receives the new envelope. */
static void record_address(struct arriving *a, const struct queue *origin, struct buf *storage) {
    if (a->failure.is_failure || a->marks.died_in != 0 || origin != a->copied_from ||
        a->copied->queue != origin->place)
        return;
    struct record_message original;
    read_message_head(a->engine, a->copied, &a->engine->message, &original);
    struct envelope v;
    if (envelope_unpack(original.envelope, &v) != OK || v.exchange.n == 0 || v.key_count == 0)
        return;
    struct death d = {.reason = REASON_REJECTED,
                      .is_first = true,
                      .count = 1,
                      .at = a->now,
                      .exchange = v.exchange,
                      .keys = {v.keys[0]},
                      .key_count = 1};
    struct span vhost;
    scope_split(name_of(origin), &vhost, &d.queue);
    if (envelope_unpack(a->record.envelope, &v) != OK)
        return;
    v.deaths[v.death_count++] = d;
    envelope_pack(storage, &v);
    a->record.envelope = buf_span(storage);
}

static void append_moved_letter(struct arriving *a, const struct queue *origin,
                                const struct message_new *m) {
    struct engine *e = a->engine;
    health_note_parked(e, queue_at(&e->st, origin->place),
                       origin == a->copied_from ? a->copied : NULL, a->now);
    struct buf envelope = {.max = SIZE_MAX};
    record_address(a, origin, &envelope);
    append_in_origin(a, origin, m);
    struct target t;
    target_begin(&t);
    t.one = queue_at(&e->st, a->queue->place);
    t.queues = &t.one;
    t.count = 1;
    t.reason = REASON_REJECTED;
    t.priority = m->priority;
    t.message = a->record;
    t.message.how = MESSAGE_MOVED;
    t.message.moved_from = origin->number;
    t.message.origin = name_of(origin);
    if (trail_add(a->record.trail, origin->number, REASON_REJECTED, t.trail, &t.message.trail.n))
        t.message.trail.p = t.trail;

    const uint32_t slot = slot_find(&e->st, a->record.id);
    struct record_state death = change_of(e, slot_at(&e->st, slot), a->now, EVENT_FAILED);
    set_error(&a->failure, &death.event);
    message_transition(e, &death, target_failure_trigger(e, slot_at(&e->st, slot), a->now, &t));
    const struct late_failure late = late_failure_attribute(e, slot_at(&e->st, slot), &death);
    late_failure_append(e, &late);
    a->redrive_count = MAX(a->redrive_count, late.redrive_count);
    const struct failure_facts facts =
        append_cause(a, origin, origin, target_keeps_letter(e, origin, a->now, &t), &death.image);
    append_state(e, &death);
    target_append(e, slot, a->now, &facts, &death, &t);
    target_release(&t);
    buf_release(&envelope);
}

static struct copy_route route_to_error_queue(void *ctx, const struct queue *home) {
    const struct arriving *a = ctx;
    (void)home;
    return (struct copy_route){.enters_error_queue = true,
                               .enters_redriven_queue = a->queue->has_resent_letters};
}

static struct copy_query query_of(struct arriving *a) {
    return (struct copy_query){.publisher = a->publisher,
                               .marks = a->marks,
                               .error_queue = a->queue,
                               .died_in = a->died_in,
                               .named = queue_named(a, a->failure.queue),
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

/* The caller releases ret->failure. */
static void arriving_init(struct engine *e, int64_t now, const struct publisher *publisher,
                          const struct record_message *record, struct arriving *ret) {
    *ret = (struct arriving){.engine = e,
                             .now = now,
                             .queue = queue_by_number(&e->st, record->queue),
                             .publisher = publisher,
                             .record = *record};
    error_queue_read(ret->queue, record, &ret->failure);
    struct republished *r = &ret->failure;
    /* So its cause is not that of the rejections before it, which the application has retried. */
    if (!r->is_failure && r->error_class.n + r->error.n + r->detail.n == 0)
        r->error = span_str("parked");
    ret->marks = attempt_marks_read(&ret->failure.message);
    ret->died_in = find_death_queue(ret);
}

/* NULL if there is none, or the match is ambiguous. */
static const struct slot *find_copied(struct arriving *a) {
    const struct copy_query query = query_of(a);
    const struct copy_match match = republish_find_origin(a->engine, &query);
    for (size_t i = 0; i < match.plausible_count; i++)
        add_masks_of(a, republish_candidate(a->engine, i));
    return match.original;
}

/* `original` is the resent message that it copies, if the caller has found that already. */
static void match_in_flight(struct arriving *a, const struct slot *original) {
    if (original != NULL)
        add_masks_of(a, original);
    const struct slot *copied = original != NULL ? original : find_copied(a);
    struct queue *owner = copied != NULL ? republish_owner(a->engine, copied) : NULL;
    if (republish_may_be_origin(a->queue, owner) && may_write(a, owner)) {
        a->copied = copied;
        a->copied_from = owner;
    }
    a->redriven = original != NULL ? original : find_original(a);
    a->redriven_to = a->redriven != NULL ? republish_home(a->engine, a->redriven) : NULL;
}

void error_queue_append(struct engine *e, int64_t now, const struct publisher *publisher,
                        const struct message_new *m, const struct record_message *record,
                        const struct slot *original) {
    struct arriving a;
    arriving_init(e, now, publisher, record, &a);
    match_in_flight(&a, original);
    republished_fit_error(&a.failure, report_bytes_max(m));
    struct queue *origin = find_origin(&a);
    a.redrive_count = count_redrives(&a, origin);
    if (may_write(&a, origin) && a.queue->effective.is_error_queue)
        origin->parking_lot = a.queue->number;
    if (origin != NULL && a.copied_from != NULL && a.copied->queue != origin->place)
        queue_at(&e->st, a.copied->queue)->has_had_listener = true;
    const bool is_certain_copy = original != NULL || origin == NULL;
    if (is_certain_copy && origin != a.redriven_to && may_write(&a, a.redriven_to))
        replace_redriven(&a, NULL);
    if (may_write(&a, origin))
        append_moved_letter(&a, origin, m);
    else
        append_own_letter(&a);
    republished_release(&a.failure);
}

const struct slot *error_queue_overflow(struct engine *e, int64_t now,
                                        const struct publisher *publisher,
                                        struct record_message *record) {
    struct arriving a;
    arriving_init(e, now, publisher, record, &a);
    match_in_flight(&a, NULL);
    struct queue *origin = find_origin(&a);
    if (may_write(&a, origin))
        health_note_parked(e, origin, origin == a.copied_from ? a.copied : NULL, now);
    else
        health_note_adopted(e, queue_at(&e->st, a.queue->place), publisher, NULL, now);
    record->trail = a.record.trail;
    republished_release(&a.failure);
    return (!origin || origin == a.redriven_to) && may_write(&a, a.redriven_to) ? a.redriven : NULL;
}

void error_queue_fail_original(struct engine *e, const struct slot *original) {
    replace_redriven(&(struct arriving){.engine = e, .redriven = original}, NULL);
}

/* -- adoption ---------------------------------------------------------------------------------- */

size_t error_queue_adoption_bytes(const struct slot *s) {
    return 2 * LOG_DEATH_ROOM +
           MIN(LIMIT_ERROR_CLASS + 2 * slot_content_bytes(s), REPORT_BYTES_MAX);
}

bool error_queue_adopt(struct engine *e, int64_t now, const struct publisher *publisher,
                       const struct slot *s) {
    struct buf storage = {.max = SIZE_MAX};
    struct record_message m;
    read_message(e, s, &storage, &m);
    m.queue = queue_at(&e->st, s->queue)->number;
    m.headers = message_headers(e, &m);
    char *headers = spans_keep(&m.headers, 1);
    struct arriving a;
    arriving_init(e, now, publisher, &m, &a);
    republished_fit_error(&a.failure, error_queue_adoption_bytes(s) - 2 * LOG_DEATH_ROOM);
    const struct queue *origin = find_origin(&a), *owner = may_write(&a, origin) ? origin : a.queue;
    a.redrive_count = a.failure.mark.redrive_count;
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    message_transition(e, &r, ON_ADOPT);
    (void)append_cause(&a, a.queue, owner, owner == a.queue, &r.image);
    append_state(e, &r);
    append_error(&a, slot_extra(&e->st, s)->history);
    republished_release(&a.failure);
    free(headers);
    buf_release(&storage);
    return owner != a.queue;
}
