/* 1. A message is locked, and completed only once it is durable. If its lock expires first or the
 *    completion is lost, the broker delivers it again, and the runner recognizes its identity.
 * 2. Links have credit only while there is demand, so a paused or full source locks nothing.
 * 3. Input is handled only during bus_reader_receive, or before any link has credit, so there is always a
 *    batch for a message.
 * 4. An entity that cannot be read is a warning, unless none can.
 * 5. A source that copies peeks at its dead-letter queues, and grants their links no credit. A dead letter keeps its
 *    sequence number, so a new one can appear anywhere, and each queue is read again from its start. */
#include "sources/servicebus/reader.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/number.h"
#include "sources/servicebus/copied.h"
#include "sources/servicebus/message.h"
#include "sources/servicebus/peek.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    CREDIT_MAX = 200, /* of all links of one kind; a lock may last only five seconds */
    STEPS_MAX = 4096,
    DEFAULT_RATE = 500, /* half of what a Standard namespace allows all its clients */
    BEHIND_MS = 3000,
    PEEK_IDLE_MS = 1000,
    PASS_PAUSE_FACTOR = 10, /* the pause between passes, relative to the duration of one */
    REATTACH_MS = 5000,
    WARNING_MS = 6 * 60000, /* longer than any lock, after which the problem recurs */
};

struct receiver {
    struct bus_link link; /* first */
    struct bus_entity entity;
    uint32_t generation; /* counts the attaches */
    int64_t attach_at;

    struct bus_node node;
    int64_t peek_from, peek_at;
    int64_t pass_started_at, next_pass_at; /* the former is 0 between passes */
    int64_t pass_messages;
};

struct receipt {
    uint32_t receiver, generation, delivery;
};

struct reader {
    struct source_context *context;
    struct bus_client *client;
    struct bus_converter converter;
    struct source_batch *batch;
    size_t dead_wanted;      /* in this batch */
    uint64_t rate;           /* of dead letters, per second */
    int64_t rate_resumes_us; /* when those read so far are within the rate */
    int64_t behind_until;
    struct bus_copied copied;
    size_t next_peeked; /* index of a receiver */
    char warning[SOURCE_TEXT_MAX];
    int64_t warning_ends_at;
    size_t count;
    struct receiver receivers[];
};

static void warn(struct reader *r, const char *subject, const char *text) {
    snprintf(r->warning, sizeof r->warning, "%.200s: %.300s", subject, text);
    r->warning_ends_at = clock_awake_ms() + WARNING_MS;
}

/* -- messages -------------------------------------------------------------------------------- */

uint64_t bus_collect_rate(const struct source_config *config) {
    const char *option = source_option(config, "collect-rate");
    uint64_t rate = DEFAULT_RATE;
    return option == NULL || number_parse(span_str(option), 1000000, &rate) ? rate : 0;
}

static void count_against_rate(struct reader *r) {
    r->rate_resumes_us =
        MAX(r->rate_resumes_us, clock_monotonic_us() - 500000) + 1000000 / (int64_t)r->rate;
}

static bool is_within_rate(const struct reader *r) {
    return clock_monotonic_us() >= r->rate_resumes_us;
}

/* The lag is unknown, so only a warning keeps observation periods from ending behind a backlog. */
static void count_collected(struct reader *r) {
    r->dead_wanted--;
    if (!is_within_rate(r))
        r->behind_until = clock_awake_ms() + BEHIND_MS;
}

static void on_message(void *reader, struct bus_link *link, const struct amqp1_delivery *d) {
    struct reader *r = reader;
    const struct receiver *from = (struct receiver *)link;
    if (source_batch_is_full(r->batch) || (!from->entity.is_live && r->dead_wanted == 0)) {
        amqp1_report(link->amqp, d->id, &(struct amqp1_state){.outcome = AMQP1_RELEASED});
        return; /* that does not count as a delivery */
    }
    if (!from->entity.is_live) {
        count_against_rate(r);
        count_collected(r);
    }
    const struct source_record record =
        bus_record_read(&r->converter, r->context->config, &from->entity, d->message);
    const struct receipt receipt = {(uint32_t)(from - r->receivers), from->generation, d->id};
    if (source_batch_add(r->batch, &record))
        buf_add(source_batch_receipt(r->batch), &receipt, sizeof receipt);
    else
        warn(r, link->path, SOURCE_TOO_LARGE_WARNING);
}

static void on_confirmed(void *reader, const struct amqp1_state *state) {
    if (state->outcome == AMQP1_REJECTED)
        warn(reader, "a stored message was not completed, and will be delivered again",
             bus_error_of(&state->error).text);
}

/* -- copying --------------------------------------------------------------------------------- */

static void copy_message(struct reader *r, const struct receiver *from, struct span encoded) {
    const struct source_config *config = r->context->config;
    const struct source_record record =
        bus_record_read(&r->converter, config, &from->entity, encoded);
    if ((config->since != 0 && record.origin.timestamp < config->since) ||
        bus_copied_has(&r->copied, record.identity))
        return;
    if (!bus_copied_add(&r->copied, record.identity, r->batch)) {
        warn(r, from->entity.path, "the source has copied as many letters as it can remember");
        return;
    }
    count_collected(r);
    (void)source_batch_add(r->batch, &record);
}

/* Between passes, only the end of the queue is read. */
static void schedule_peek(const struct reader *r, struct receiver *x, bool is_at_end) {
    const int64_t now = clock_awake_ms();
    x->peek_at = is_at_end ? now + PEEK_IDLE_MS : now;
    if (is_at_end && x->pass_started_at != 0) {
        x->next_pass_at = now + PASS_PAUSE_FACTOR * MAX(now - x->pass_started_at,
                                                        x->pass_messages * 1000 / (int64_t)r->rate);
        x->pass_started_at = 0;
    }
}

static bool copy_page(struct reader *r, struct receiver *x) {
    if (x->pass_started_at == 0 && clock_awake_ms() >= x->next_pass_at) {
        x->pass_started_at = clock_awake_ms();
        x->peek_from = x->pass_messages = 0;
    }
    struct bus_page page;
    if (!bus_peek(r->client, &x->node, x->entity.path, x->peek_from, MIN(r->rate, BUS_PAGE_MAX),
                  &page))
        return false;
    if (!page.reply.is_success)
        warn(r, x->entity.path, page.reply.error.text);
    const int64_t from = x->peek_from;
    bool has_room = true;
    for (struct bus_peeked m; bus_page_next(&page, &m);) {
        count_against_rate(r);
        has_room = r->dead_wanted > 0 && !source_batch_is_full(r->batch);
        if (!has_room)
            break;
        copy_message(r, x, m.encoded);
        x->pass_messages++;
        x->peek_from = MAX(x->peek_from, m.sequence + 1);
    }
    schedule_peek(r, x, has_room && x->peek_from == from);
    bus_copied_store(&r->copied, r->batch);
    return true;
}

/* The next dead-letter queue in turn that is due for a peek, or NULL. */
static struct receiver *next_to_peek(struct reader *r) {
    const struct source_config *config = r->context->config;
    if (!config->copies || r->dead_wanted == 0 || !is_within_rate(r))
        return NULL;
    for (size_t i = 0; i < config->dead.count; i++) {
        struct receiver *x = &r->receivers[r->next_peeked++ % config->dead.count];
        if (x->link.is_attached && clock_awake_ms() >= x->peek_at)
            return x;
    }
    return NULL;
}

/* -- links ----------------------------------------------------------------------------------- */

/* The service also closes links that are merely idle. */
static bool maintain_links(struct reader *r) {
    bool is_any_open = r->count == 0;
    for (struct receiver *x = r->receivers; x < r->receivers + r->count; x++) {
        if (!x->link.is_attached && clock_awake_ms() >= x->attach_at) {
            x->generation++;
            x->attach_at = clock_awake_ms() + REATTACH_MS;
            if (!bus_attach(r->client, &x->link, AMQP1_RECEIVER, span_str(x->entity.path)))
                return false;
        }
        if (!bus_renew(r->client, &x->link))
            return false;
        is_any_open |= x->link.is_attached;
    }
    return is_any_open ||
           bus_fail_link(r->context, &r->receivers[0].link, &r->receivers[0].link.error);
}

/* Credit is withdrawn by a drain, because messages may be in transit. */
static void adjust_credit(const struct reader *r, struct source_demand demand) {
    const struct source_config *config = r->context->config;
    demand.dead = config->copies ? 0 : MIN(demand.dead, r->rate);
    for (const struct receiver *x = r->receivers; x < r->receivers + r->count; x++) {
        struct amqp1_link *l = x->link.amqp;
        size_t wanted = MIN(x->entity.is_live ? demand.live : demand.dead, CREDIT_MAX),
               links = x->entity.is_live ? config->live.count : config->dead.count;
        uint32_t share = (uint32_t)((wanted + links - 1) / links);
        if (!x->link.is_attached || (l->is_draining && l->credit > 0))
            continue;
        if (share == 0 && l->credit > 0)
            amqp1_grant(l, l->credit, true);
        else if (share > 0 && l->credit <= share / 2 && (x->entity.is_live || is_within_rate(r)))
            amqp1_grant(l, share, false);
    }
}

/* -- the interface --------------------------------------------------------------------------- */

void *bus_reader_open(struct source_context *context, const struct source_position *positions,
                      size_t count) {
    size_t entities = bus_entity_count(context->config);
    struct reader *r = mem_alloc(sizeof *r + entities * sizeof r->receivers[0]);
    r->context = context;
    r->count = entities;
    r->rate = bus_collect_rate(context->config);
    bus_copied_init(&r->copied, positions, count);
    for (size_t i = 0; i < entities; i++)
        r->receivers[i].entity = bus_entity_at(context->config, i);
    bus_converter_init(&r->converter);
    r->client = bus_client_open(
        context,
        (struct bus_handlers){.message = on_message, .confirmed = on_confirmed, .owner = r});
    if (r->client != NULL && maintain_links(r))
        return r;
    bus_reader_close(r);
    return NULL;
}

bool bus_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                        struct source_batch *batch) {
    struct reader *r = reader;
    r->batch = batch;
    r->dead_wanted = demand.dead;
    adjust_credit(r, demand);
    struct receiver *peeked = next_to_peek(r);
    if (peeked != NULL && !copy_page(r, peeked))
        return false;
    bool is_idle = false;
    for (int n = 0; n < STEPS_MAX && !is_idle && !source_batch_is_full(batch); n++)
        if (!bus_step(r->client, n == 0 && peeked == NULL ? wait_ms : 0, &is_idle))
            return false;
    return maintain_links(r) && bus_flush(r->client);
}

bool bus_reader_acknowledge(void *reader, struct span receipts) {
    struct reader *r = reader;
    for (size_t at = 0; at < receipts.n; at += sizeof(struct receipt)) {
        struct receipt receipt;
        memcpy(&receipt, receipts.p + at, sizeof receipt);
        const struct receiver *x = &r->receivers[receipt.receiver];
        if (x->link.is_attached && x->generation == receipt.generation)
            amqp1_report(x->link.amqp, receipt.delivery,
                         &(struct amqp1_state){.outcome = AMQP1_ACCEPTED});
    }
    return bus_flush(r->client);
}

void bus_reader_progress(void *reader, struct source_progress *ret) {
    const struct reader *r = reader;
    *ret = (struct source_progress){.lag = -1};
    if (clock_awake_ms() < r->behind_until)
        snprintf(ret->warning, sizeof ret->warning,
                 "a backlog of dead letters is being collected at the limit of collect-rate");
    if (clock_awake_ms() < r->warning_ends_at)
        memcpy(ret->warning, r->warning, sizeof ret->warning);
    for (const struct receiver *x = r->receivers; x < r->receivers + r->count; x++) {
        if (x->link.is_attached)
            continue;
        snprintf(ret->warning, sizeof ret->warning, "%.200s: %.300s", x->link.path,
                 x->link.error.text);
        ret->is_stalled = true;
    }
}

void bus_reader_list_queues(void *reader, struct source_queues *list) {
    const struct reader *r = reader;
    for (const struct receiver *x = r->receivers; x < r->receivers + r->count; x++)
        if (!x->entity.is_live)
            source_queues_add(list, span_str(x->entity.path), x->link.is_attached,
                              x->link.is_attached ? "" : x->link.error.text);
}

void bus_reader_close(void *reader) {
    struct reader *r = reader;
    bus_client_close(r->client);
    bus_converter_release(&r->converter);
    bus_copied_release(&r->copied);
    free(r);
}
