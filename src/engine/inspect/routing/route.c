/* Where an exchange sends a message: to queues, and on through other exchanges. */
#include "engine/inspect/routing/route.h"

#include "base/mem.h"
#include "engine/inspect/routing/rule_message.h"
#include "engine/topology.h"
#include "model/metadata/envelope.h"
#include "model/predicate/binding_filter.h"
#include "model/predicate/equalities.h"
#include "model/rabbitmq/stream_probe.h"
#include "model/scope.h"

#include <stdlib.h>
#include <string.h>

void routes_release(struct routes *r) {
    free(r->queues);
    free(r->exchanges);
    free(r->rule_copies);
    binding_candidates_release(&r->candidates);
    buf_release(&r->header_list);
    buf_release(&r->attributes);
    buf_release(&r->name);
}

/* -- topics: words between dots; * is one word, # any number of them --------------------------- */

bool topic_matches(struct span pattern, struct span key) {
    /* An empty text has no words. */
    size_t p = pattern.n ? 0 : 1, k = key.n ? 0 : 1, p_next, k_next;
    size_t back_p = SIZE_MAX, back_k = 0; /* behind the last #, and what it has taken so far */
    while (k <= key.n) {
        struct span word = topic_word_at(key, k, &k_next);
        struct span wanted = p <= pattern.n ? topic_word_at(pattern, p, &p_next) : (struct span){0};
        if (p <= pattern.n && span_equal_str(wanted, "#")) {
            p = back_p = p_next;
            back_k = k;
        } else if (p <= pattern.n && (span_equal_str(wanted, "*") || span_equal(wanted, word))) {
            p = p_next;
            k = k_next;
        } else if (back_p != SIZE_MAX) {
            (void)topic_word_at(key, back_k, &k_next);
            p = back_p;
            k = back_k = k_next;
        } else {
            return false;
        }
    }
    while (p <= pattern.n && span_equal_str(topic_word_at(pattern, p, &p_next), "#"))
        p = p_next;
    return p > pattern.n;
}

/* -- headers ----------------------------------------------------------------------------------- */

struct headers_match {
    const struct json *headers;
    const struct envelope *deaths;
    bool with_x;
    unsigned wanted, found;
};

static bool match_one(void *ctx, const char *name, const struct json *wanted) {
    struct headers_match *m = ctx;
    if (strcmp(name, "x-match") == 0 || strcmp(name, BINDING_FILTER_ARGUMENT) == 0 ||
        strcmp(name, BINDING_RULES_ARGUMENT) == 0 || (!m->with_x && strncmp(name, "x-", 2) == 0))
        return true;
    m->wanted++;
    struct span death;
    if (m->deaths && envelope_death_header(m->deaths, span_str(name), &death)) {
        m->found += json_is(wanted, JSON_NULL) || argument_is_text(wanted, death);
        return true;
    }
    const struct json *v = json_get(m->headers, name);
    m->found += v && (json_is(wanted, JSON_NULL) || argument_is_same(wanted, v));
    return true;
}

static bool headers_match(const struct json *wanted, const struct json *headers,
                          const struct envelope *deaths) {
    const struct json *how = json_get(wanted, "x-match");
    struct span x = json_is(how, JSON_STRING) ? json_string(how) : span_str("all");
    struct headers_match m = {.headers = headers,
                              .deaths = deaths,
                              .with_x = span_equal_str(x, "all-with-x") ||
                                        span_equal_str(x, "any-with-x")};
    if (json_is(wanted, JSON_OBJECT))
        (void)json_each(wanted, match_one, &m);
    bool is_any = span_equal_str(x, "any") || span_equal_str(x, "any-with-x");
    return is_any ? m.found > 0 : m.found == m.wanted;
}

/* -- one exchange ------------------------------------------------------------------------------ */

static void add_queue(struct routes *r, struct queue *q) {
    if (q->dropping || q->routed == r->routing)
        return;
    q->routed = r->routing;
    if (r->n == r->cap) {
        r->cap = r->cap ? r->cap * 2 : 16;
        r->queues = mem_grow(r->queues, r->cap * sizeof *r->queues);
    }
    r->queues[r->n++] = q;
}

static void add_exchange(struct routes *r, struct exchange *x) {
    if (!x || x->routed == r->routing)
        return;
    x->routed = r->routing;
    if (r->exchange_count == r->exchange_cap) {
        r->exchange_cap = r->exchange_cap ? r->exchange_cap * 2 : 16;
        r->exchanges = mem_grow(r->exchanges, r->exchange_cap * sizeof(void *));
    }
    r->exchanges[r->exchange_count++] = x;
}

/* Parses them on first use. */
static const struct json *headers_of(struct routes *r, const struct message_keys *m) {
    struct json_error error;
    if (!r->headers && m->headers.n)
        r->headers = json_parse(m->headers, &error);
    return r->headers;
}

/* Computes them on first use. */
static struct span attributes_of(struct routes *r, const struct message_keys *m) {
    if (!r->has_filters) {
        r->attributes.max = SIZE_MAX;
        buf_clear(&r->attributes);
    }
    if (!r->has_filters && m->death) {
        death_add_reason(m->death, &r->attributes);
        death_add_source(m->death, m->root_project, &r->attributes);
    }
    r->has_filters = true;
    return buf_span(&r->attributes);
}

static void add_rule_copy(struct routes *r, const struct rule_copy *c) {
    if (r->rule_copy_count > LIMIT_PUBLISH_COPIES) /* the publish is refused */
        return;
    if (r->rule_copy_count == r->rule_copy_cap) {
        r->rule_copy_cap = r->rule_copy_cap ? r->rule_copy_cap * 2 : 16;
        r->rule_copies = mem_grow(r->rule_copies, r->rule_copy_cap * sizeof *c);
    }
    r->rule_copies[r->rule_copy_count++] = *c;
}

static struct predicate_input filter_input(struct routes *r, const struct message_keys *m) {
    return (struct predicate_input){
        .headers = headers_of(r, m), .deaths = m->deaths, .attributes = attributes_of(r, m)};
}

static struct predicate_input rule_input(struct routes *r, const struct message_keys *m) {
    if (!r->has_fields)
        rule_message_read(m->message, m->deaths, m->now, &r->header_list, &r->fields);
    r->has_fields = true;
    if (m->death)
        r->fields.fields[FIELD_DEAD_LETTER_SOURCE] =
            (struct value){.type = VALUE_STRING, .bytes = m->death->queue};
    return (struct predicate_input){.message = &r->fields, .attributes = attributes_of(r, m)};
}

/* Returns whether the unchanged message passes. `q` gets the further copies; without it, actions and errors are ignored. */
static bool apply_rules(struct routes *r, const struct routing_rules *rules, struct queue *q,
                        const struct message_keys *m) {
    const struct predicate_input input = rule_input(r, m);
    bool passes = false, reports_error = q && !q->effective.ignores_rule_errors;
    for (size_t i = 0; i < rules->count && r->rule_steps <= m->rule_steps_end; i++) {
        const struct compiled_rule *rule = &rules->items[i];
        const char *error;
        bool matches = predicate_test(rule->filter, &input, &r->rule_steps, &error);
        if (error ? reports_error : matches && rule->action && q)
            add_rule_copy(r, &(struct rule_copy){q, rule, error});
        else
            passes |= matches;
        reports_error &= error == NULL;
    }
    return passes;
}

/* False if the binding's filter rejects the message. An archive does not count as a route either. */
static bool follow(const struct engine_state *st, struct routes *r, const struct binding *b,
                   const struct message_keys *m) {
    if (b->filter) {
        const struct predicate_input input = filter_input(r, m);
        if (!predicate_matches(b->filter, &input))
            return false;
    }
    struct queue *q = b->to_exchange ? NULL : queue_at(st, b->to);
    size_t copies = r->rule_copy_count;
    if (b->rules && q && (q->dropping || q->effective.refuses_sends))
        return false;
    if (b->rules && !apply_rules(r, b->rules, m->skips_actions ? NULL : q, m))
        return r->rule_copy_count > copies;
    if (!q) {
        add_exchange(r, exchange_at(st, b->to));
        return true;
    }
    bool is_archive = q->effective.archive.is_set;
    if (!is_archive || !m->is_dead_letter)
        add_queue(r, q);
    return !is_archive;
}

static bool any_topic(const struct message_keys *m, struct span pattern) {
    for (size_t i = 0; i < m->count; i++)
        if (topic_matches(pattern, m->keys[i]))
            return true;
    return false;
}

static bool matches_headers(struct binding *b, struct routes *r, const struct message_keys *m) {
    struct json_error error;
    if (!b->wanted && b->arguments_bytes)
        b->wanted = json_parse(binding_arguments(b), &error);
    return headers_match(b->wanted, headers_of(r, m), m->deaths);
}

/* How many bindings led on. */
static size_t follow_keys(const struct engine_state *st, struct routes *r, struct exchange *x,
                          const struct message_keys *m) {
    size_t found = 0;
    for (size_t k = 0; k < m->count; k++)
        for (uint32_t i = binding_first_of_key(st, x, m->keys[k]); i;
             i = binding_next_of_key(st, i))
            found += follow(st, r, binding_at(st, i), m);
    return found;
}

struct routed_message {
    struct routes *routes;
    const struct message_keys *keys;
};

static uint64_t hash_operand(void *ctx, const struct predicate_operand *operand, uint64_t seed) {
    const struct routed_message *m = ctx;
    const struct predicate_input input = operand->op == PREDICATE_HEADER_TEXT
                                             ? filter_input(m->routes, m->keys)
                                             : rule_input(m->routes, m->keys);
    return predicate_operand_hash(operand, &input, seed);
}

static size_t follow_all(struct engine_state *st, struct routes *r, struct exchange *x,
                         const struct message_keys *m) {
    struct routed_message message = {r, m};
    const struct binding_query query = {m->keys, m->count, hash_operand, &message};
    binding_index_search(st, x, &query, &r->candidates);
    size_t found = 0;
    for (size_t i = 0; i < r->candidates.count; i++) {
        struct binding *b = r->candidates.items[i];
        bool leads_on = x->image.type == EXCHANGE_FANOUT ||
                        (x->image.type == EXCHANGE_TOPIC && any_topic(m, binding_key(b))) ||
                        (x->image.type == EXCHANGE_HEADERS && matches_headers(b, r, m));
        found += leads_on && follow(st, r, b, m);
    }
    return found;
}

/* By chance, of which the number of the routing is enough. */
static size_t follow_one(const struct engine_state *st, struct routes *r, struct exchange *x,
                         const struct message_keys *m) {
    if (!x->first)
        return 0;
    uint64_t skip = hash64(span_of(&r->routing, sizeof r->routing), 0) % x->from;
    uint32_t i = x->first;
    while (skip-- > 0)
        i = binding_at(st, i)->next;
    return follow(st, r, binding_at(st, i), m);
}

static size_t follow_default(const struct engine_state *st, struct routes *r, struct span vhost,
                             const struct message_keys *m) {
    size_t found = 0;
    for (size_t k = 0; k < m->count; k++) {
        struct queue *q =
            scope_name(vhost, m->keys[k], &r->name) ? queue_in_use(st, buf_span(&r->name)) : NULL;
        if (q)
            add_queue(r, q);
        else
            r->names_stream |= span_equal_str(m->keys[k], STREAM_PROBE_NAME);
        found += q != NULL;
    }
    return found;
}

static void visit(struct engine_state *st, struct routes *r, struct exchange *x,
                  const struct message_keys *m) {
    struct span vhost, name;
    scope_split(x->image.name, &vhost, &name);
    enum exchange_type type = x->image.type;
    size_t found = x->is_default                   ? follow_default(st, r, vhost, m)
                   : type == EXCHANGE_DIRECT       ? follow_keys(st, r, x, m)
                   : type == EXCHANGE_LOCAL_RANDOM ? follow_one(st, r, x, m)
                                                   : follow_all(st, r, x, m);
    if (found == 0 && x->has_alternate && scope_name(vhost, x->alternate, &r->name))
        add_exchange(r, exchange_by_name(st, buf_span(&r->name)));
}

static int compare_queues(const void *a, const void *b) {
    uint64_t x = (*(struct queue *const *)a)->number, y = (*(struct queue *const *)b)->number;
    return x < y ? -1 : x > y;
}

/* Makes the order independent of compaction and recovery. Usually the queues are already sorted. */
static void sort_queues(struct routes *r, size_t from) {
    for (size_t i = from + 1; i < r->n; i++) {
        if (r->queues[i - 1]->number > r->queues[i]->number) {
            qsort(r->queues + from, r->n - from, sizeof *r->queues, compare_queues);
            return;
        }
    }
}

static int compare_rule_copies(const void *a, const void *b) {
    const struct rule_copy *x = a, *y = b;
    int order = compare_queues(&x->queue, &y->queue);
    return order != 0 ? order : span_compare(x->rule->name, y->rule->name);
}

/* A number that no queue and no exchange bears. */
static uint32_t next_routing(struct engine_state *st) {
    if (++st->topology.routing > 0)
        return st->topology.routing;
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer)
        queue_at(st, i)->routed = 0;
    for (uint32_t i = 1; i <= st->topology.exchange_count; i++)
        if (exchange_at(st, i))
            exchange_at(st, i)->routed = 0;
    return ++st->topology.routing;
}

void route(struct engine_state *st, struct exchange *x, const struct message_keys *m,
           struct routes *r) {
    r->n = r->exchange_count = r->rule_copy_count = 0;
    r->has_fields = r->has_filters = r->names_stream = false;
    r->routing = next_routing(st);
    r->name.max = r->header_list.max = SIZE_MAX;
    add_exchange(r, x);
    for (size_t i = 0; i < r->exchange_count; i++)
        if (!r->exchanges[i]->image.is_delayed)
            visit(st, r, r->exchanges[i], m);
    sort_queues(r, 0);
    r->first_delayed = r->n;
    for (size_t i = 0, seen = r->exchange_count; i < r->exchange_count; i++)
        if (i >= seen || r->exchanges[i]->image.is_delayed)
            visit(st, r, r->exchanges[i], m);
    sort_queues(r, r->first_delayed);
    if (r->rule_copy_count > 1)
        qsort(r->rule_copies, r->rule_copy_count, sizeof *r->rule_copies, compare_rule_copies);
    json_free(r->headers);
    r->headers = NULL;
}
