#include "engine/redrive/jobs/address.h"

#include "engine/publish/parked_origin.h"
#include "engine/redrive/unwrap.h"
#include "engine/state/declaration.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "model/scope.h"

static struct span own_name(const struct queue *q) {
    struct span vhost, name;
    scope_split(queue_name(q), &vhost, &name);
    return name;
}

static bool has_death_in(struct republished *r, const struct queue *q) {
    struct envelope v;
    republished_read_deaths(r, &v);
    for (const struct death *d = v.deaths; d < v.deaths + v.death_count; d++)
        if (span_equal(d->queue, own_name(q)) && d->key_count > 0)
            return true;
    return false;
}

/* Follows error_queue_restore. A framework that records no address does not dispatch by it, and Symfony's key is inferred. */
static bool loses_address(struct engine *e, const struct slot *s, const struct record_message *m,
                          const struct queue *to) {
    const struct queue *from = queue_at(&e->st, s->queue);
    struct republished r;
    error_queue_read(from, m, &r);
    bool is_lost;
    if (!republished_has_framework(&r))
        is_lost = binding_to(&e->st, to->number, false) != 0 && !has_death_in(&r, to);
    else if (r.exchange.n > 0)
        is_lost = !error_queue_routes_to(e, from, &r, to);
    else
        is_lost = !r.is_symfony && r.routing_key.n > 0 && !span_equal(r.routing_key, own_name(to));
    republished_release(&r);
    return is_lost;
}

static bool keeps_foreign_address(struct engine *e, struct record_message *m,
                                  const struct queue *to) {
    restore_publishing(e, m, (struct span){0});
    struct envelope v;
    if (envelope_unpack(m->envelope, &v) != OK || v.key_count == 0)
        return false;
    return v.exchange.n > 0 ? !message_routes_to(e, m, to) : !span_equal(v.keys[0], own_name(to));
}

void address_changes_add(struct engine *e, struct address_changes *c, const struct slot *s,
                         const struct queue *to, bool is_chosen) {
    const bool was_parked = letter_was_parked(e, s);
    uint64_t *found = was_parked ? &c->lost : &c->foreign;
    const bool may_differ = was_parked
                                ? to->place != s->queue
                                : is_chosen && !span_equal(letter_owner(e, s), queue_name(to));
    if (*found != 0 || !may_differ || !queue_is_declared(to))
        return;
    struct record_message m;
    read_message_but(e, s, DEADLINE_PAYLOAD_MAX, &e->message, &m);
    if (m.payload.p == NULL)
        m.payload = span_str("");
    if (was_parked ? loses_address(e, s, &m, to) : keeps_foreign_address(e, &m, to))
        *found = to->number;
}

static struct span name_of(const struct engine *e, uint64_t number) {
    const struct queue *q = queue_by_number(&e->st, number);
    return q != NULL ? queue_name(q) : (struct span){0};
}

void address_changes_view(const struct engine *e, const struct address_changes *c,
                          struct job_warnings *ret) {
    ret->lost_address = name_of(e, c->lost);
    ret->foreign_address = name_of(e, c->foreign);
}
