/* The index of bindings and the incremental pattern policies, compared with exhaustive searches in random topologies. */
#define RIG_CHECKPOINTS 1
#include "topology_rig.h"

#include "engine/inspect/routing/route.h"
#include "model/metadata/envelope.h"

enum { QUEUES = 40, STEPS = 1500 };

static struct rig rig;
static struct rng rng;

#define PICK(...)                                                                                  \
    pick((const char *const[]){__VA_ARGS__},                                                       \
         sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

static const char *pick(const char *const *items, size_t count) {
    return items[rng_below(&rng, count)];
}

struct text {
    char chars[512];
};

static struct text numbered_queue(uint64_t i) {
    struct text t;
    snprintf(t.chars, sizeof t.chars, "queue.%u", (unsigned)i);
    return t;
}

static void begin(void) {
    rng_seed(&rng, 1);
    topology_begin(&rig);
    for (unsigned i = 0; i < QUEUES; i++)
        declare(&rig, numbered_queue(i).chars, i % 2 ? NULL : "{\"x-queue-type\":\"quorum\"}");
}

static void end_step(unsigned step) {
    rig_commit(&rig);
    if (step % 250 == 249)
        topology_restart(&rig);
}

static void remove_random_binding(const char *from) {
    const struct engine_state *st = &rig.engine->st;
    const struct exchange *x = exchange_by_name(st, s(from));
    const struct binding *b = binding_at(st, x->first);
    for (uint64_t n = rng_below(&rng, x->from); n > 0; n--)
        b = binding_at(st, b->next);
    struct text key = {0}, arguments = {0};
    memcpy(key.chars, binding_key(b).p, b->key_bytes);
    memcpy(arguments.chars, binding_arguments(b).p, b->arguments_bytes);
    const struct binding_new old =
        binding(from, queue_at(st, b->to)->name, key.chars, arguments.chars);
    CHECK(engine_unbind(rig.engine, rig.now, &old) == OK);
}

static uint64_t queue_set(const struct routes *r) {
    uint64_t set = 0;
    for (size_t i = 0; i < r->n; i++)
        set |= UINT64_C(1) << r->queues[i]->number;
    return set;
}

/* -- topic patterns ---------------------------------------------------------------------------- */

/* Some have more words than the index stores. */
static struct text random_words(void) {
    struct text t = {0};
    int at =
        snprintf(t.chars, sizeof t.chars, "%s", PICK("", "", "", "a.a.a.a.a.a.a.a.a.a.a.a.a.a."));
    for (uint64_t n = rng_below(&rng, 6); n > 0; n--)
        at += snprintf(t.chars + at, 8, "%s%s", PICK("a", "a", "b", "", "*", "#", "a#"),
                       n > 1 ? "." : "");
    return t;
}

static void topics_route_as_the_matcher_does(void) {
    struct routes routes = {0};
    unsigned matches = 0;
    begin();
    exchange(&rig, "x", EXCHANGE_TOPIC);
    for (unsigned step = 0; step < STEPS; step++) {
        bind(&rig, "x", numbered_queue(rng_below(&rng, QUEUES)).chars, random_words().chars, NULL);
        end_step(step);
        struct engine_state *st = &rig.engine->st;
        struct exchange *x = exchange_by_name(st, s("x"));
        while (x->from > step % 100)
            remove_random_binding("x");
        for (unsigned n = 0; n < 10; n++) {
            const struct text first = random_words(), second = random_words();
            const struct span keys[] = {s(first.chars), s(second.chars)};
            const struct message_keys m = {.keys = keys, .count = 1 + n % 2};
            uint64_t expected = 0;
            for (uint32_t i = x->first; i != 0; i = binding_at(st, i)->next)
                for (size_t k = 0; k < m.count; k++)
                    if (topic_matches(binding_key(binding_at(st, i)), keys[k]))
                        expected |= UINT64_C(1) << binding_at(st, i)->destination;
            route(st, x, &m, &routes);
            CHECK_EQ(queue_set(&routes), expected);
            matches += expected != 0;
        }
    }
    CHECK(matches > STEPS && rig_checkpoint_starts > 0);
    CHECK(engine_exchange_delete(rig.engine, rig.now, s("x"), false) == OK);
    CHECK_EQ(rig.engine->st.topology.index.bytes, 0);
    routes_release(&routes);
    rig_end(&rig);
}

/* -- filters and rules ------------------------------------------------------------------------- */

static const char *filter_term(void) {
    return PICK("attributes.a = \\\"x\\\"", "attributes.a = \\\"1\\\"", "attributes.b = \\\"y\\\"",
                "attributes.A = \\\"x\\\"", "attributes.b != \\\"y\\\"",
                "NOT attributes.a = \\\"x\\\"", "attributes:b",
                "hasPrefix(attributes.b, \\\"\\\")");
}

static const char *sql_term(void) {
    return PICK("a = 'x'", "'y' = B", "a = 1", "a = 1.0", "b = 0", "b = TRUE", "a = NULL", "a = b",
                "a <> 'x'", "NOT b = 'y'", "1 / b = 1", "a IN ('x', 1)", "a LIKE 'x%'",
                "sys.SessionId = 'x'", "EXISTS(b)");
}

static struct text random_arguments(void) {
    struct text t;
    if (rng_below(&rng, 3) == 0)
        snprintf(t.chars, sizeof t.chars, "{\"x-nixie-filter\":\"%s %s %s\"}", filter_term(),
                 PICK("AND", "OR"), filter_term());
    else
        snprintf(
            t.chars, sizeof t.chars,
            "{\"x-nixie-rules\":[{\"name\":\"r\",\"sql\":\"%s %s %s\"%s}%s]}", sql_term(),
            PICK("AND", "AND", "OR"), sql_term(), PICK("", ",\"action\":\"SET c = 1\""),
            PICK("", ",{\"name\":\"c\",\"correlation\":{\"properties\":{\"a\":\"x\",\"b\":1}}}"));
    return t;
}

static const char *header_value(void) {
    return PICK("\"x\"", "\"y\"", "\"1\"", "1", "1.0", "0", "-0.0", "true", "null");
}

/* Returns the number of bindings that the index ruled out. */
static uint64_t compare_with_scan(const char *headers, const char *key) {
    static const struct envelope envelope;
    struct engine_state *st = &rig.engine->st;
    struct exchange *x = exchange_by_name(st, s("x"));
    const struct message_new message = {.headers = s(headers), .key = s(key)};
    const struct message_keys m = {.headers = message.headers,
                                   .deaths = &envelope,
                                   .message = &message,
                                   .rule_steps_end = UINT64_MAX};
    struct routes indexed = {0}, scanned = {0};
    route(st, x, &m, &indexed);
    const uint64_t count = x->from;
    x->from = 0; /* few bindings are all tested */
    route(st, x, &m, &scanned);
    x->from = count;
    CHECK_EQ(scanned.candidates.count, count);
    CHECK_EQ(queue_set(&indexed), queue_set(&scanned));
    CHECK_EQ(indexed.rule_copy_count, scanned.rule_copy_count);
    CHECK_EQ(indexed.has_filters, scanned.has_filters);
    const uint64_t skipped = count - indexed.candidates.count;
    routes_release(&indexed);
    routes_release(&scanned);
    return skipped;
}

static void filters_route_as_a_scan_does(void) {
    uint64_t skipped = 0;
    begin();
    exchange(&rig, "x", EXCHANGE_FANOUT);
    for (unsigned step = 0; step < STEPS; step++) {
        bind(&rig, "x", numbered_queue(rng_below(&rng, QUEUES)).chars, "",
             random_arguments().chars);
        while (exchange_by_name(&rig.engine->st, s("x"))->from > 20)
            remove_random_binding("x");
        end_step(step);
        for (unsigned n = 0; n < 4; n++) {
            char headers[64];
            snprintf(headers, sizeof headers, "{\"%s\":%s,\"%s\":%s}", PICK("a", "a", "A", "c"),
                     header_value(), PICK("b", "b", "d"), header_value());
            skipped += compare_with_scan(headers, PICK("", "x"));
        }
    }
    CHECK(skipped > STEPS);
    rig_end(&rig);
}

static void too_many_operands_fall_back_to_a_scan(void) {
    begin();
    exchange(&rig, "x", EXCHANGE_FANOUT);
    for (unsigned i = 0; i < 300; i++) {
        char arguments[80];
        snprintf(arguments, sizeof arguments, "{\"x-nixie-filter\":\"attributes.a%u = \\\"x\\\"\"}",
                 i);
        bind(&rig, "x", numbered_queue(i % QUEUES).chars, "", arguments);
    }
    CHECK_EQ(compare_with_scan("{\"a0\":\"x\",\"a299\":\"x\"}", ""), 0);
    rig_end(&rig);
}

/* -- pattern policies -------------------------------------------------------------------------- */

static void check_policies(void) {
    struct engine_state *st = &rig.engine->st;
    for (unsigned i = 0; i < QUEUES; i++) {
        const struct queue *q = queue_by_name(st, s(numbered_queue(i).chars));
        const struct pattern *p = pattern_for(st, s(q->name), true, queue_declaration(q).type);
        CHECK(queue_pattern(st, q) == p);
        CHECK(q->effective.pattern.p == (p != NULL ? p->image.policy.name.p : NULL));
    }
    const struct exchange *x = exchange_by_name(st, s("queue.1"));
    const struct pattern *p = pattern_for(st, x->image.name, false, QUEUE_CLASSIC);
    CHECK_EQ(x->has_alternate, p != NULL && p->settings.has_alternate);
    CHECK(!x->has_alternate || x->alternate.p == p->settings.alternate.p);
}

static void each_queue_has_its_best_policy(void) {
    static const enum policy_applies applies[] = {APPLIES_ALL, APPLIES_QUEUES, APPLIES_EXCHANGES,
                                                  APPLIES_QUORUM};
    const struct act act = {.actor = s("ann")};
    begin();
    exchange(&rig, "queue.1", EXCHANGE_FANOUT);
    for (unsigned step = 0; step < STEPS; step++) {
        const struct pattern_policy p = {
            .vhost = s("/"),
            .name = s(PICK("a", "b", "c", "d", "e")),
            .pattern = s(PICK("", "^queue\\.1", "1$", "[23]", "^other")),
            .applies = applies[rng_below(&rng, 4)],
            .priority = (int64_t)rng_below(&rng, 3),
            .definition = s(PICK("{\"max-length\":5}", "{\"alternate-exchange\":\"y\"}"))};
        if (step % 3 == 0 && pattern_by_name(&rig.engine->st, p.vhost, p.name) != NULL)
            CHECK(engine_pattern_policy_delete(rig.engine, rig.now, p.vhost, p.name, &act) == OK);
        else
            CHECK(engine_pattern_policy_put(rig.engine, rig.now, &p, &act) == OK);
        end_step(step);
        check_policies();
    }
    rig_end(&rig);
}

static void the_literal_prefix_rejects_no_match(void) {
    struct expression_memory memory = {0};
    unsigned matches = 0;
    for (unsigned step = 0; step < 10 * STEPS; step++) {
        char pattern[64] = "^", name[16];
        for (int n = 0, at = 1; n < 4; n++)
            at += snprintf(pattern + at, 8, "%s",
                           PICK("a", "a", "ab", "b", "\\.", ".", "?", "*", "{0}", "|", "(?i)",
                                "(?#)", "\\E", ""));
        snprintf(name, sizeof name, "%s%s%s", PICK("", "a", "a", "A", "\xff"),
                 PICK("", "a", "b", "."), PICK("", "a", "ab", "."));
        struct expression *e = expression_new(s(pattern), &(struct expression_error){0});
        const bool is_match =
            e != NULL && expression_search(e, s(name), &memory, &(int64_t){INT32_MAX});
        CHECK(e == NULL || expression_matches(e, s(name), &memory) == is_match);
        matches += is_match;
        expression_free(e);
    }
    CHECK(matches > STEPS);
    expression_memory_release(&memory);
}

int main(void) {
    RUN(topics_route_as_the_matcher_does);
    RUN(filters_route_as_a_scan_does);
    RUN(too_many_operands_fall_back_to_a_scan);
    RUN(each_queue_has_its_best_policy);
    RUN(the_literal_prefix_rejects_no_match);
    return check_done();
}
