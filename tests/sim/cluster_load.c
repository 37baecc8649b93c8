/* Clients: they send requests to whoever seems to lead, and remember what they were told. */
#include "sim/cluster.h"

#include "base/limits.h"
#include "engine/messages.h"
#include "engine/queues.h"
#include "engine/topology.h"
#include "sim/schedule_ledger.h"

#include <stdio.h>

static const char *const names[QUEUES] = {"orders", "mail", "thumbs"};

void load_send(struct member *m) {
    if (m->request_count < REQUESTS_MAX)
        m->requests[m->request_count++] = (struct request){.known = m->c->newest};
}

/* -- verbs ------------------------------------------------------------------------------------------ */

static struct span some_bytes(struct cluster *c) {
    static uint8_t bytes[64 * 1024];
    uint64_t most = cluster_chance(c, 20) ? sizeof bytes : 6000;
    size_t n = 1 + (size_t)rng_below(&c->rng, most);
    uint64_t tag = rng_u64(&c->rng);
    memset(bytes, (int)(tag & 0x7f), n);
    memcpy(bytes, &tag, n < sizeof tag ? n : sizeof tag);
    return span_of(bytes, n);
}

static void put_queue(struct member *m, int queue) {
    struct policy p = policy_default();
    const struct policy_texts texts = {0};
    const struct act act = {.actor = span_str("ops")};
    bool is_new;
    p.messages_max = 15;
    p.keep_succeeded_ms = 1000;
    p.keep_dead_ms = 4000;
    p.lease_ms = 1000 + (int64_t)rng_below(&m->c->rng, 5000);
    p.max_retries = 2;
    (void)!engine_queue_put(m->engine, member_time(m), span_str(names[queue]), &p, &texts, &act,
                            &is_new);
}

/* To all queues that exist. Payloads from 4 KiB are shared. */
static void publish(struct member *m, const struct message_new *items, size_t n,
                    struct enqueued *ret) {
    const struct exchange_new x = {
        .name = span_str("events"), .type = EXCHANGE_FANOUT, .durable = true};
    (void)!engine_exchange_declare(m->engine, member_time(m), &x);
    for (int i = 0; i < QUEUES; i++)
        (void)!engine_bind(
            m->engine, member_time(m),
            &(struct binding_new){.source = x.name, .destination = span_str(names[i])});
    (void)!engine_publish(m->engine, member_time(m),
                          &(struct publish){.topic = x.name, .messages = items, .count = n}, ret);
}

static void enqueue(struct member *m, int queue) {
    struct message_new items[4];
    struct enqueued done[4];
    size_t n = 1 + rng_below(&m->c->rng, 4);
    for (size_t i = 0; i < n; i++)
        items[i] = (struct message_new){.payload = some_bytes(m->c), .delay_ms = -1, .ttl_ms = -1};
    if (queue == 0 && n == 1)
        publish(m, items, n, done);
    else
        (void)!engine_enqueue(m->engine, member_time(m), span_str(names[queue]), items, n, done);
}

static void claim(struct member *m, int queue) {
    struct cluster *c = m->c;
    uint64_t ids[8];
    size_t n = 0;
    struct claim claim = {
        .count = 1 + rng_below(&c->rng, 8), .bytes_max = LIMIT_REPLY, .worker = span_str("w")};
    if (engine_claim(m->engine, member_time(m), span_str(names[queue]), &claim, ids, &n) != OK)
        return;
    for (size_t i = 0; i < n; i++) {
        size_t at = c->held_count < HELD_MAX ? c->held_count++ : rng_below(&c->rng, HELD_MAX);
        c->held[at] = (struct held){.queue = queue, .id = ids[i]};
    }
}

static void settle(struct member *m) {
    struct cluster *c = m->c;
    if (c->held_count == 0)
        return;
    size_t at = rng_below(&c->rng, c->held_count);
    struct held h = c->held[at];
    c->held[at] = c->held[--c->held_count];
    struct settle item = {.action = cluster_chance(c, 4) ? SETTLE_FAIL : SETTLE_SUCCEED,
                          .id = h.id,
                          .delay_ms = -1,
                          .error = span_str("timeout"),
                          .error_class = span_str("E")};
    enum err result;
    (void)!engine_settle(m->engine, member_time(m), span_str(names[h.queue]), &item, 1, &result);
}

static void run_one(struct member *m) {
    struct cluster *c = m->c;
    int queue = (int)rng_below(&c->rng, QUEUES);
    switch (rng_below(&c->rng, 10)) {
    case 0:
        put_queue(m, queue);
        break;
    case 1:
    case 2:
    case 3:
        enqueue(m, queue);
        break;
    case 4:
    case 5:
        claim(m, queue);
        break;
    case 6:
    case 7:
        for (uint64_t n = rng_below(&c->rng, 8); n > 0; n--)
            settle(m);
        break;
    default: /* a look, which writes nothing */
        break;
    }
}

/* -- at the node ------------------------------------------------------------------------------------ */

bool load_has_schedule;

void load_check_schedule(struct member *m, int64_t now) {
    if (!load_has_schedule || !cluster_chance(m->c, 20))
        return;
    const char *broken = schedule_ledger_check(m->engine, now, 1);
    if (broken != NULL)
        cluster_fail(m->c, "%s", broken);
    (void)!schedule_ledger_declare(m->engine, now, 1);
}

void load_serve(struct member *m) {
    for (size_t i = 0; i < m->request_count; i++) {
        struct request *r = &m->requests[i];
        if (r->is_done)
            continue;
        r->begin = log_end(m->replica.log);
        if (m->leaves == LEAVES_NOT)
            run_one(m); /* else it has only looks for an answer */
        r->end = log_end(m->replica.log);
        r->is_done = true;
    }
}

void load_answer(struct member *m) {
    struct cluster *c = m->c;
    size_t kept = 0;
    for (size_t i = 0; i < m->request_count; i++) {
        struct request *r = &m->requests[i];
        bool may = r->is_checked || (r->is_done && control_durable(m) >= r->end &&
                                     node_may_answer(&m->replica.node));
        if (may && !r->is_checked && !c->is_calm && cluster_chance(c, 200)) {
            r->is_checked = true;
            m->frozen_until = c->now + (int64_t)rng_below(&c->rng, 10000);
            cluster_note(c, "n%d freezes with an answer in hand", m->number);
            may = false;
        }
        if (may)
            check_answer(m, r);
        else
            m->requests[kept++] = *r;
    }
    m->request_count = kept;
}
