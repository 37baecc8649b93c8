/* The tables of exchanges, bindings and policies by pattern, and apply for their records. While the
 * log is read a binding may name an exchange or a queue whose image is still to come: that is there
 * without one until then. */
#include "engine/state/topology_table.h"

#include "base/mem.h"
#include "base/number.h"
#include "engine/state/binding_order.h"
#include "engine/state/state.h"
#include "model/predicate/binding_filter.h"
#include "model/rabbitmq/rabbitmq_policy.h"
#include "model/scope.h"
#include "model/topic.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* -- what the indexes need to know ----------------------------------------------------------- */

static uint64_t exchange_number_hash(void *ctx, uint32_t i) {
    return exchange_at(ctx, i)->number;
}

static uint32_t *exchange_number_link(void *ctx, uint32_t i) {
    return &exchange_at(ctx, i)->next_by_number;
}

static uint64_t exchange_name_hash(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    return hash64(exchange_at(st, i)->image.name, st->hash_seed);
}

static uint32_t *exchange_name_link(void *ctx, uint32_t i) {
    return &exchange_at(ctx, i)->next_by_name;
}

static uint64_t binding_number_hash(void *ctx, uint32_t i) {
    return binding_at(ctx, i)->number;
}

static uint32_t *binding_number_link(void *ctx, uint32_t i) {
    return &binding_at(ctx, i)->next_by_number;
}

static uint64_t hash_of_key(const struct engine_state *st, uint64_t source, struct span key) {
    return hash64(key, st->hash_seed ^ source);
}

static uint64_t binding_key_hash(void *ctx, uint32_t i) {
    const struct binding *b = binding_at(ctx, i);
    return hash_of_key(ctx, b->source, binding_key(b));
}

static uint32_t *binding_key_link(void *ctx, uint32_t i) {
    return &binding_at(ctx, i)->next_by_key;
}

static uint64_t hash_of_identity(const struct engine_state *st, uint64_t source,
                                 uint64_t destination, bool to_exchange, struct span key) {
    uint64_t ends[3] = {source, destination, to_exchange};
    return hash64(key, hash64(span_of(ends, sizeof ends), st->hash_seed));
}

static uint64_t binding_identity_hash(void *ctx, uint32_t i) {
    const struct binding *b = binding_at(ctx, i);
    return hash_of_identity(ctx, exchange_at(ctx, b->source)->number, b->destination,
                            b->to_exchange, binding_key(b));
}

static uint32_t *binding_identity_link(void *ctx, uint32_t i) {
    return &binding_at(ctx, i)->next_by_identity;
}

static uint64_t binding_destination_hash(void *ctx, uint32_t i) {
    const struct binding *b = binding_at(ctx, i);
    return b->destination * 2 + b->to_exchange;
}

static uint32_t *binding_destination_link(void *ctx, uint32_t i) {
    return &binding_at(ctx, i)->next_by_destination;
}

void topology_init(struct engine_state *st) {
    struct topology *t = &st->topology;
    t->next_exchange = t->next_binding = 1;
    t->next_pattern = 1;
    topic_key_table_init(&t->keys);
    hash_index_init(&t->exchanges_by_number, st, exchange_number_hash, exchange_number_link);
    hash_index_init(&t->exchanges_by_name, st, exchange_name_hash, exchange_name_link);
    hash_index_init(&t->bindings_by_number, st, binding_number_hash, binding_number_link);
    hash_index_init(&t->bindings_by_key, st, binding_key_hash, binding_key_link);
    hash_index_init(&t->bindings_by_identity, st, binding_identity_hash, binding_identity_link);
    hash_index_init(&t->bindings_by_destination, st, binding_destination_hash,
                    binding_destination_link);
}

/* -- places ---------------------------------------------------------------------------------- */

static uint32_t place_new(uint32_t *free_places, uint32_t *free_count, uint32_t *count,
                          uint32_t *cap, void **table, uint32_t **ret_free) {
    if (*free_count)
        return free_places[--*free_count];
    uint32_t place = ++*count;
    if (place >= *cap) {
        *cap = *cap ? *cap * 2 : 64;
        *table = mem_grow(*table, *cap * sizeof(void *));
        *ret_free = mem_grow(free_places, *cap * sizeof *free_places);
    }
    return place;
}

struct exchange *exchange_at(const struct engine_state *st, uint32_t place) {
    return st->topology.exchanges[place];
}

struct binding *binding_at(const struct engine_state *st, uint32_t place) {
    return st->topology.bindings[place];
}

struct exchange *exchange_by_number(const struct engine_state *st, uint64_t number) {
    uint32_t i = hash_index_first(&st->topology.exchanges_by_number, number);
    while (i && exchange_at(st, i)->number != number)
        i = exchange_at(st, i)->next_by_number;
    return i ? exchange_at(st, i) : NULL;
}

struct exchange *exchange_by_name(const struct engine_state *st, struct span name) {
    uint32_t i = hash_index_first(&st->topology.exchanges_by_name, hash64(name, st->hash_seed));
    while (i && !span_equal(exchange_at(st, i)->image.name, name))
        i = exchange_at(st, i)->next_by_name;
    return i ? exchange_at(st, i) : NULL;
}

static struct exchange *exchange_of_record(struct engine_state *st, uint64_t number) {
    struct exchange *x = exchange_by_number(st, number);
    if (x)
        return x;
    struct topology *t = &st->topology;
    x = mem_alloc(sizeof *x);
    void *table = t->exchanges;
    x->place = place_new(t->free_exchanges, &t->free_exchange_count, &t->exchange_count,
                         &t->exchange_cap, &table, &t->free_exchanges);
    t->exchanges = table;
    t->exchanges[x->place] = x;
    x->number = number;
    hash_index_add(&t->exchanges_by_number, x->place);
    t->live_exchanges++;
    if (number >= t->next_exchange)
        t->next_exchange = number + 1;
    return x;
}

/* -- bindings -------------------------------------------------------------------------------- */

struct span binding_key(const struct binding *b) {
    return span_of(b->texts, b->key_bytes);
}

struct span binding_arguments(const struct binding *b) {
    return span_of(b->texts + b->key_bytes, b->arguments_bytes);
}

struct binding *binding_by_number(const struct engine_state *st, uint64_t number) {
    uint32_t i = hash_index_first(&st->topology.bindings_by_number, number);
    while (i && binding_at(st, i)->number != number)
        i = binding_at(st, i)->next_by_number;
    return i ? binding_at(st, i) : NULL;
}

struct record_binding binding_image(const struct engine_state *st, const struct binding *b) {
    return (struct record_binding){.binding = b->number,
                                   .source = exchange_at(st, b->source)->number,
                                   .destination = b->destination,
                                   .to_exchange = b->to_exchange,
                                   .key = binding_key(b),
                                   .arguments = binding_arguments(b)};
}

struct binding *binding_find(const struct engine_state *st, const struct record_binding *r) {
    uint64_t hash = hash_of_identity(st, r->source, r->destination, r->to_exchange, r->key);
    uint32_t i = hash_index_first(&st->topology.bindings_by_identity, hash);
    for (; i; i = binding_at(st, i)->next_by_identity) {
        struct binding *b = binding_at(st, i);
        if (exchange_at(st, b->source)->number == r->source && b->destination == r->destination &&
            b->to_exchange == r->to_exchange && span_equal(binding_key(b), r->key) &&
            arguments_equal(binding_arguments(b), r->arguments))
            return b;
    }
    return NULL;
}

static uint32_t next_with_key(const struct engine_state *st, uint32_t i, uint32_t source,
                              struct span key) {
    while (i && (binding_at(st, i)->source != source ||
                 !span_equal(binding_key(binding_at(st, i)), key)))
        i = binding_at(st, i)->next_by_key;
    return i;
}

uint32_t binding_first_of_key(const struct engine_state *st, const struct exchange *x,
                              struct span key) {
    uint64_t hash = hash_of_key(st, x->place, key);
    return next_with_key(st, hash_index_first(&st->topology.bindings_by_key, hash), x->place, key);
}

uint32_t binding_next_of_key(const struct engine_state *st, uint32_t place) {
    const struct binding *b = binding_at(st, place);
    return next_with_key(st, b->next_by_key, b->source, binding_key(b));
}

static uint32_t next_with_destination(const struct engine_state *st, uint32_t i,
                                      uint64_t destination, bool to_exchange) {
    while (i && (binding_at(st, i)->destination != destination ||
                 binding_at(st, i)->to_exchange != to_exchange))
        i = binding_at(st, i)->next_by_destination;
    return i;
}

uint32_t binding_to(const struct engine_state *st, uint64_t destination, bool to_exchange) {
    uint32_t i =
        hash_index_first(&st->topology.bindings_by_destination, destination * 2 + to_exchange);
    return next_with_destination(st, i, destination, to_exchange);
}

const struct binding *queue_next_binding(const struct engine_state *st, const struct queue *q,
                                         const struct binding *b) {
    const uint32_t i = b ? next_with_destination(st, b->next_by_destination, q->number, false)
                         : binding_to(st, q->number, false);
    return i ? binding_at(st, i) : NULL;
}

static uint32_t next_to_same_queue(const struct engine_state *st, uint32_t place) {
    const struct binding *b = binding_at(st, place);
    return next_with_destination(st, b->next_by_destination, b->destination, false);
}

bool queues_share_exchange(const struct engine_state *st, const struct queue *a,
                           const struct queue *b) {
    enum { BINDINGS_MAX = 32 };
    for (uint32_t i = binding_to(st, a->number, false), m = 0; i && m < BINDINGS_MAX;
         i = next_to_same_queue(st, i), m++) {
        for (uint32_t j = binding_to(st, b->number, false), n = 0; j && n < BINDINGS_MAX;
             j = next_to_same_queue(st, j), n++) {
            const struct binding *x = binding_at(st, i), *y = binding_at(st, j);
            if (x->source == y->source &&
                (!x->is_keyed || span_equal(binding_key(x), binding_key(y))))
                return true;
        }
    }
    return false;
}

/* Only where all bindings of a key are wanted, and nothing else: elsewhere thousands of bindings may
 * have one key, and removing one would look at all. */
static void index_by_key(struct engine_state *st, uint32_t place) {
    struct binding *b = binding_at(st, place);
    const struct exchange *x = exchange_at(st, b->source);
    if (b->is_keyed || !x->position || x->image.type != EXCHANGE_DIRECT)
        return;
    b->is_keyed = true;
    hash_index_add(&st->topology.bindings_by_key, place);
}

static void link_to_source(struct engine_state *st, uint32_t place) {
    struct binding *b = binding_at(st, place);
    struct exchange *x = exchange_at(st, b->source);
    b->previous = x->last;
    if (x->last)
        binding_at(st, x->last)->next = place;
    else
        x->first = place;
    x->last = place;
    x->from++;
}

static void unlink_from_source(struct engine_state *st, const struct binding *b) {
    struct exchange *x = exchange_at(st, b->source);
    if (b->previous)
        binding_at(st, b->previous)->next = b->next;
    else
        x->first = b->next;
    if (b->next)
        binding_at(st, b->next)->previous = b->previous;
    else
        x->last = b->previous;
    x->from--;
}

static void binding_destroy(struct engine_state *st, struct binding *b) {
    binding_index_remove(st, b);
    free(b->texts);
    json_free(b->wanted);
    predicate_free(b->filter);
    routing_rules_free(b->rules);
    free(b);
}

static void binding_remove(struct engine_state *st, uint32_t place) {
    struct topology *t = &st->topology;
    struct binding *b = binding_at(st, place);
    t->has_new_routes = true; /* by an alternate exchange, or to another queue by its hash */
    hash_index_remove(&t->bindings_by_number, place);
    hash_index_remove(&t->bindings_by_identity, place);
    hash_index_remove(&t->bindings_by_destination, place);
    if (b->is_keyed)
        hash_index_remove(&t->bindings_by_key, place);
    unlink_from_source(st, b);
    binding_order_remove(st, place);
    if (b->to_exchange)
        exchange_at(st, b->to)->to--;
    st->live_bytes -= b->image_bytes;
    t->bindings[place] = NULL;
    t->free_bindings[t->free_binding_count++] = place;
    t->live_bindings--;
    binding_destroy(st, b);
}

void apply_binding(struct engine_state *st, const struct record_binding *r, uint64_t position,
                   size_t bytes) {
    struct topology *t = &st->topology;
    if (r->binding >= t->next_binding)
        t->next_binding = r->binding + 1;
    struct binding *b = binding_by_number(st, r->binding);
    if (b) { /* carried: a binding never changes */
        b->position = position;
        st->live_bytes += bytes - b->image_bytes;
        b->image_bytes = (uint32_t)bytes;
        return;
    }
    t->has_new_routes = true;
    b = mem_alloc(sizeof *b);
    b->number = r->binding;
    b->destination = r->destination;
    b->to_exchange = r->to_exchange;
    b->source = exchange_of_record(st, r->source)->place;
    b->to = r->to_exchange ? exchange_of_record(st, r->destination)->place
                           : queue_of_record(st, r->destination)->place;
    b->key_bytes = (uint32_t)r->key.n;
    b->arguments_bytes = (uint32_t)r->arguments.n;
    b->texts = mem_alloc(r->key.n + r->arguments.n + 1);
    if (r->key.n)
        memcpy(b->texts, r->key.p, r->key.n);
    if (r->arguments.n)
        memcpy(b->texts + r->key.n, r->arguments.p, r->arguments.n);
    struct predicate_error error;
    if (!binding_filter_compile(r->arguments, &b->filter, &error))
        b->filter = NULL; /* stored by a release that gave the argument no meaning */
    if (!binding_rules_compile(r->arguments, &b->rules, &(struct rule_error){0}))
        b->rules = NULL;
    b->position = position;
    b->image_bytes = (uint32_t)bytes;
    st->live_bytes += bytes;
    void *table = t->bindings;
    uint32_t place = place_new(t->free_bindings, &t->free_binding_count, &t->binding_count,
                               &t->binding_cap, &table, &t->free_bindings);
    t->bindings = table;
    t->bindings[place] = b;
    t->live_bindings++;
    hash_index_add(&t->bindings_by_number, place);
    hash_index_add(&t->bindings_by_identity, place);
    hash_index_add(&t->bindings_by_destination, place);
    link_to_source(st, place);
    binding_order_add(st, place);
    index_by_key(st, place);
    binding_index_add(st, b);
    if (b->to_exchange)
        exchange_at(st, b->to)->to++;
}

void apply_binding_gone(struct engine_state *st, uint64_t number) {
    if (number >= st->topology.next_binding)
        st->topology.next_binding = number + 1;
    uint32_t i = hash_index_first(&st->topology.bindings_by_number, number);
    while (i && binding_at(st, i)->number != number)
        i = binding_at(st, i)->next_by_number;
    if (i)
        binding_remove(st, i);
}

static void lose_bindings_to(struct engine_state *st, uint64_t destination, bool to_exchange) {
    uint32_t i;
    while ((i = binding_to(st, destination, to_exchange)))
        binding_remove(st, i);
}

void queue_lose_bindings(struct engine_state *st, const struct queue *q) {
    lose_bindings_to(st, q->number, false);
}

/* -- policies by pattern --------------------------------------------------------------------- */

/* The index of the first policy with this number or a higher one. */
static uint32_t pattern_place(const struct topology *t, uint32_t number) {
    uint32_t low = 0, high = t->pattern_count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (t->patterns[middle]->number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct pattern *pattern_by_number(const struct engine_state *st, uint32_t number) {
    const struct topology *t = &st->topology;
    const uint32_t i = pattern_place(t, number);
    return i < t->pattern_count && t->patterns[i]->number == number ? t->patterns[i] : NULL;
}

struct pattern *pattern_by_name(const struct engine_state *st, struct span vhost,
                                struct span name) {
    for (uint32_t i = 0; i < st->topology.pattern_count; i++) {
        struct pattern *p = st->topology.patterns[i];
        if (span_equal(p->image.policy.vhost, vhost) && span_equal(p->image.policy.name, name))
            return p;
    }
    return NULL;
}

static bool goes_before(const struct pattern *a, const struct pattern *b) {
    const struct pattern_policy *p = &a->image.policy, *q = &b->image.policy;
    return p->priority != q->priority ? p->priority > q->priority
                                      : span_compare(p->name, q->name) < 0;
}

static bool covers(struct engine_state *st, const struct pattern *p, struct span vhost,
                   struct span name, bool is_queue, enum queue_type type) {
    const enum policy_applies a = p->image.policy.applies;
    if (is_queue ? !rabbitmq_policy_applies(a, type) : a != APPLIES_ALL && a != APPLIES_EXCHANGES)
        return false;
    return span_equal(p->image.policy.vhost, vhost) && p->expression &&
           expression_matches(p->expression, name, &st->topology.expression_memory);
}

bool pattern_covers(struct engine_state *st, const struct pattern *p, struct span scoped,
                    bool is_queue, enum queue_type type) {
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return p != NULL && covers(st, p, vhost, name, is_queue, type);
}

const struct pattern *pattern_among(struct engine_state *st, struct pattern_list list,
                                    struct span scoped, bool is_queue, enum queue_type type) {
    const struct pattern *best = NULL;
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    for (uint32_t i = 0; i < list.count; i++) {
        const struct pattern *p = list.items[i];
        if ((!best || goes_before(p, best)) && covers(st, p, vhost, name, is_queue, type))
            best = p;
    }
    return best;
}

const struct pattern *pattern_for(struct engine_state *st, struct span scoped, bool is_queue,
                                  enum queue_type type) {
    const struct pattern_list all = {st->topology.patterns, st->topology.pattern_count};
    return pattern_among(st, all, scoped, is_queue, type);
}

/* -- settings that follow -------------------------------------------------------------------- */

void queue_take_settings(struct engine_state *st, struct queue *q) {
    if (!q->name)
        return;
    struct span name = span_of(q->name, q->name_bytes);
    queue_compile_policy(
        st, q, q->dropping ? NULL : pattern_for(st, name, true, queue_declaration(q).type));
    binding_order_update_queue(st, q);
}

/* (RabbitMQ's default exchange has no alternate one, whatever a policy says: what is published to a
 * queue that is not there comes back.) */
static void exchange_take_settings(struct engine_state *st, struct exchange *x) {
    const struct pattern *p = pattern_for(st, x->image.name, false, QUEUE_CLASSIC);
    bool is_policys = !x->image.has_alternate && !x->is_default && p && p->settings.has_alternate;
    x->has_alternate = x->image.has_alternate || is_policys;
    x->alternate = is_policys ? p->settings.alternate : x->image.alternate;
}

/* The other policies are consulted only if the queue may have lost its own. */
static void queue_follow_change(struct engine_state *st, struct queue *q, const struct pattern *old,
                                const struct pattern *p) {
    const bool had_old = old != NULL && queue_pattern_number(q) == old->number;
    const struct pattern *current = had_old ? old : queue_pattern(st, q);
    if (p != NULL && (current == NULL || !goes_before(current, p)) &&
        pattern_covers(st, p, span_of(q->name, q->name_bytes), true, queue_declaration(q).type))
        queue_compile_policy(st, q, p);
    else if (had_old)
        queue_take_settings(st, q);
}

/* Call after `p` has replaced `old` in the table. Either may be NULL. */
static void follow_change(struct engine_state *st, const struct pattern *old,
                          const struct pattern *p) {
    st->topology.has_new_routes = true;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer)
        if (queue_at(st, i)->name && !queue_at(st, i)->dropping)
            queue_follow_change(st, queue_at(st, i), old, p);
    jobs_wake_for_room(st, NULL);
    for (uint32_t i = 1; i <= st->topology.exchange_count; i++) {
        struct exchange *x = exchange_at(st, i);
        if (x && (pattern_covers(st, old, x->image.name, false, QUEUE_CLASSIC) ||
                  pattern_covers(st, p, x->image.name, false, QUEUE_CLASSIC)))
            exchange_take_settings(st, x);
    }
}

void pattern_destroy(struct pattern *p) {
    expression_free(p->expression);
    json_free(p->definition);
    free(p->texts);
    free(p);
}

struct pattern *pattern_of(const struct record_pattern *r, uint64_t position, size_t bytes) {
    struct pattern *p = mem_alloc(sizeof *p);
    struct span texts[PATTERN_SPANS];
    record_pattern_spans(r, texts);
    p->texts = spans_keep(texts, PATTERN_SPANS);
    p->number = r->pattern;
    p->image = *r;
    p->image.policy.vhost = texts[0];
    p->image.policy.name = texts[1];
    p->image.policy.pattern = texts[2];
    p->image.policy.definition = texts[3];
    struct expression_error expression_error;
    p->expression = expression_new(texts[2], &expression_error);
    p->position = position;
    p->image_bytes = bytes;
    struct json_error error;
    struct settings_error settings_error;
    enum queue_type type;
    p->definition = json_parse(texts[3], &error);
    if (!queue_settings_read(p->definition, false, &p->settings, &type, &settings_error))
        p->settings = queue_settings_none();
    return p;
}

void apply_pattern(struct engine_state *st, const struct record_pattern *r, uint64_t position,
                   size_t bytes) {
    struct topology *t = &st->topology;
    if (r->pattern >= t->next_pattern)
        t->next_pattern = r->pattern + 1;
    struct pattern *p = pattern_of(r, position, bytes), *old = NULL;
    uint32_t i = pattern_place(t, r->pattern);
    if (i < t->pattern_count && t->patterns[i]->number == r->pattern) {
        old = t->patterns[i];
    } else {
        if (t->pattern_count == t->pattern_cap) {
            t->pattern_cap = t->pattern_cap ? t->pattern_cap * 2 : 8;
            t->patterns = mem_grow(t->patterns, t->pattern_cap * sizeof(void *));
        }
        memmove(t->patterns + i + 1, t->patterns + i, (t->pattern_count - i) * sizeof(void *));
        t->pattern_count++;
    }
    t->patterns[i] = p;
    st->live_bytes += bytes - (old ? old->image_bytes : 0);
    follow_change(st, old, p);
    if (old)
        pattern_destroy(old);
}

void apply_pattern_gone(struct engine_state *st, uint32_t number) {
    struct topology *t = &st->topology;
    if (number >= t->next_pattern)
        t->next_pattern = number + 1;
    uint32_t i = pattern_place(t, number);
    if (i == t->pattern_count || t->patterns[i]->number != number)
        return;
    struct pattern *p = t->patterns[i];
    t->pattern_count--;
    memmove(t->patterns + i, t->patterns + i + 1, (t->pattern_count - i) * sizeof(void *));
    st->live_bytes -= p->image_bytes;
    follow_change(st, p, NULL);
    pattern_destroy(p);
}

/* -- exchanges ------------------------------------------------------------------------------- */

void apply_exchange(struct engine_state *st, const struct record_exchange *r, uint64_t position,
                    size_t bytes) {
    struct exchange *x = exchange_of_record(st, r->exchange);
    bool is_new = x->position == 0;
    struct span texts[EXCHANGE_SPANS];
    record_exchange_spans(r, texts);
    char *old = x->texts;
    if (!is_new)
        hash_index_remove(&st->topology.exchanges_by_name, x->place);
    x->texts = spans_keep(texts, EXCHANGE_SPANS); /* they may point into the old ones */
    x->image = *r;
    x->image.name = texts[0];
    x->image.alternate = texts[1];
    x->image.arguments = texts[2];
    free(old);
    st->live_bytes += bytes - x->image_bytes;
    x->position = position;
    x->image_bytes = bytes;
    hash_index_add(&st->topology.exchanges_by_name, x->place);
    st->topology.has_new_routes = true;
    struct span vhost, name;
    scope_split(x->image.name, &vhost, &name);
    x->is_default = name.n == 0;
    x->idempotency_window_ms = topic_idempotency_window_ms(x->image.arguments);
    x->intake = topic_intake_of(x->image.arguments);
    exchange_take_settings(st, x);
    for (uint32_t i = is_new ? x->first : 0; i; i = binding_at(st, i)->next) {
        index_by_key(st, i);
        binding_index_add(st, binding_at(st, i));
    }
}

static void exchange_destroy(struct exchange *x) {
    free(x->texts);
    free(x);
}

void apply_exchange_gone(struct engine_state *st, uint64_t number) {
    struct topology *t = &st->topology;
    if (number >= t->next_exchange)
        t->next_exchange = number + 1;
    struct exchange *x = exchange_by_number(st, number);
    if (!x)
        return;
    while (x->first)
        binding_remove(st, x->first);
    lose_bindings_to(st, number, true);
    hash_index_remove(&t->exchanges_by_number, x->place);
    if (x->position)
        hash_index_remove(&t->exchanges_by_name, x->place);
    st->live_bytes -= x->image_bytes;
    t->exchanges[x->place] = NULL;
    t->free_exchanges[t->free_exchange_count++] = x->place;
    t->live_exchanges--;
    exchange_destroy(x);
}

void topology_release(struct engine_state *st) {
    struct topology *t = &st->topology;
    topic_key_table_release(&t->keys);
    for (uint32_t i = 1; i <= t->binding_count; i++)
        if (t->bindings[i])
            binding_destroy(st, t->bindings[i]);
    for (uint32_t i = 1; i <= t->exchange_count; i++)
        if (t->exchanges[i])
            exchange_destroy(t->exchanges[i]);
    for (uint32_t i = 0; i < t->pattern_count; i++)
        pattern_destroy(t->patterns[i]);
    hash_index_release(&t->exchanges_by_number);
    hash_index_release(&t->exchanges_by_name);
    hash_index_release(&t->bindings_by_number);
    hash_index_release(&t->bindings_by_key);
    hash_index_release(&t->bindings_by_identity);
    hash_index_release(&t->bindings_by_destination);
    hash_table_release(&t->index.nodes);
    free(t->exchanges);
    free(t->free_exchanges);
    free(t->bindings);
    free(t->free_bindings);
    free(t->patterns);
    expression_memory_release(&t->expression_memory);
    free(t->queue_listing.names);
    free(t->subscription_listing.names);
    free(t->over.items);
    free(t->forwarding.items);
    free(t->over_awaited.items);
    free(t->expires.items);
    free(t->unrouted.items);
}
