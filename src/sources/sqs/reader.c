/* 1. A message is deleted only once it is durable. If the deletion fails or SQS delivers the message
 *    again, the runner recognizes its MessageId.
 * 2. Every receive counts towards a queue's maxReceiveCount, so polls request no more than the demand. If
 *    the demand then falls, live messages are kept until there is room, and dead letters are given back.
 * 3. A queue's window is the number of messages that its polls may request. It doubles with every round
 *    trip while the replies are full, and is 1 for an idle queue. The queue polled least recently is next.
 * 4. SQS limits a reply by count, not by size, and a message can take 3 MiB as JSON. So a poll reserves
 *    bytes by the size of the queue's last messages. Replies that exceed this are read one at a time.
 * 5. Concurrent polls keep a FIFO group in order, because SQS withholds it while a message is in flight. */
#include "sources/sqs/reader.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/polling.h"
#include "sources/sqs/members.h"
#include "sources/sqs/message.h"
#include "sources/sqs/receipts.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    POLLS = 32,
    IDLE_POLLS = 8,
    /* Neither kind may occupy everything, because its replies can wait indefinitely for demand. */
    KIND_POLLS = POLLS - IDLE_POLLS,
    KIND_BYTES = 4 * 1024 * 1024,
    POLL_BYTES_MIN = 64 * 1024,
    WINDOW_MAX = KIND_POLLS * SQS_BATCH_ENTRIES,
    COUNTED_QUEUES = 4, /* at a time */
    FAILURES_MAX = 4,
    RETRY_MS = 250,
    GIVE_BACK_MS = 1000,
    DISCOVERY_MS = 10000,
    COUNT_MS = 1000,
    ACTIVE_MS = 5000,
    VISIBILITY_SECONDS = 60,
    VISIBILITY_SECONDS_MAX = 43200,
};

/* The reader's state of one queue. */
struct feed {
    size_t window, requested; /* messages */
    size_t message_bytes;     /* the average of the last reply */
    uint64_t last_poll;
    unsigned failures; /* in a row; concurrent ones count once */
    int64_t retry_at;
    bool is_counted;
    bool was_read;
    bool is_refused; /* since the last successful poll */
};

struct poll {
    struct rest_request *request; /* NULL: unused */
    struct sqs_queue queue;
    size_t requested, taken; /* messages */
    size_t reserved_bytes;
    unsigned failures; /* of its feed, when it started */
    bool is_idle;
    int64_t unwanted_since;
};

struct reader {
    struct source_context *context;
    struct sqs_client *client;
    struct sqs_receipts receipts;
    uint64_t visibility_seconds, poll_count;
    struct sqs_queues *queues;
    struct feed feeds[SQS_QUEUES_MAX + 1]; /* the one after the queues is for those that are gone */
    size_t next_counted, next_resumed, next_finished;
    struct poll polls[POLLS];
    int64_t discovery_at, count_at, lag;
    int64_t active_until; /* a message has arrived recently */
    bool has_discovery_failed;
    struct reader_warning warning;
    char error[SOURCE_TEXT_MAX];
};

bool sqs_visibility_timeout(struct source_context *context, uint64_t *ret_seconds) {
    const char *text = source_option(context->config, "visibility-timeout");
    uint64_t seconds = VISIBILITY_SECONDS;
    if (text != NULL &&
        (!number_parse(span_str(text), VISIBILITY_SECONDS_MAX, &seconds) || seconds == 0))
        return source_fail(context, "visibility-timeout must be 1 to %d seconds",
                           VISIBILITY_SECONDS_MAX);
    *ret_seconds = seconds;
    return true;
}

/* -- queues ---------------------------------------------------------------------------------- */

static struct feed *feed_of(struct reader *r, const char *queue) {
    return &r->feeds[sqs_queues_index(r->queues, queue)];
}

static bool discover(struct reader *r) {
    struct sqs_queues *found = mem_alloc(sizeof *found);
    if (!sqs_queues_discover(r->client, r->context, found)) {
        free(found);
        return false;
    }
    struct feed feeds[SQS_QUEUES_MAX + 1] = {0};
    for (size_t i = 0; i < found->count; i++) {
        const char *name = found->items[i].name;
        const size_t old = sqs_queues_index(r->queues, name);
        feeds[i] = old < r->queues->count ? r->feeds[old] : (struct feed){.window = 1};
        feeds[i].is_counted = false;
        if (!sqs_check_fifo_fits(r->context, name)) {
            feeds[i].retry_at = TIME_NEVER;
            reader_warn(&r->warning, r->context, name);
        }
    }
    memcpy(r->feeds, feeds, sizeof feeds);
    free(r->queues);
    r->queues = found;
    /* The interval leaves time to count every queue. */
    r->discovery_at =
        clock_awake_ms() + DISCOVERY_MS + (int64_t)found->count * 2 * COUNT_MS / COUNTED_QUEUES;
    return true;
}

/* A single failure is tolerated, because a new reader would leave the messages of the current polls hidden. */
static bool rediscover(struct reader *r) {
    const bool has_failed_before = r->has_discovery_failed;
    r->has_discovery_failed = !discover(r);
    if (r->has_discovery_failed) {
        r->discovery_at = clock_awake_ms() + COUNT_MS;
        reader_warn(&r->warning, r->context, "cannot look up the queues");
    }
    return !(r->has_discovery_failed && has_failed_before);
}

/* Counts a few of the queues that were read or discovered since their last count. */
static void update_lag(struct reader *r) {
    struct sqs_queue queues[COUNTED_QUEUES];
    size_t indexes[COUNTED_QUEUES], count = 0;
    for (size_t seen = 0; seen < r->queues->count && count < COUNTED_QUEUES; seen++) {
        size_t i = r->next_counted++ % r->queues->count;
        if (r->feeds[i].is_counted)
            continue;
        indexes[count] = i;
        queues[count++] = r->queues->items[i];
        r->feeds[i].is_counted = true;
    }
    sqs_queues_describe(r->client, queues, count);
    for (size_t i = 0; i < count; i++) {
        r->queues->items[indexes[i]].attributes = queues[i].attributes;
        if (queues[i].attributes.messages < 0)
            r->lag = -1;
        if (queues[i].error[0] != '\0' && queues[i].failure == SQS_TRANSIENT) {
            source_fail(r->context, "%s", queues[i].error);
            reader_warn(&r->warning, r->context, queues[i].name);
        }
    }
    r->count_at = clock_awake_ms() + COUNT_MS;
    int64_t sum = 0;
    for (size_t i = 0; i < r->queues->count; i++) {
        if (r->queues->items[i].attributes.messages < 0)
            return;
        sum += r->queues->items[i].attributes.messages;
    }
    r->lag = sum;
}

/* After a failed request, delays the queue's next poll. The reader fails only if all its queues do. */
static void back_off(struct reader *r, const char *queue, const struct rest_request *failed) {
    struct feed *f = feed_of(r, queue);
    const bool is_transient = sqs_request_failure(failed) == SQS_TRANSIENT;
    f->failures = is_transient ? MIN(f->failures + 1, FAILURES_MAX) : FAILURES_MAX;
    f->window = (f->window + 1) / 2;
    f->retry_at = clock_awake_ms() +
                  (f->failures < FAILURES_MAX ? (f->failures - 1) * RETRY_MS : DISCOVERY_MS);
    if (f->failures > 1)
        reader_warn(&r->warning, r->context, queue);
    for (size_t i = 0; i < r->queues->count; i++)
        if (r->feeds[i].failures < FAILURES_MAX)
            return;
    memcpy(r->error, r->context->error, sizeof r->error);
}

static void on_deleted(void *reader, const char *queue, const struct rest_request *request) {
    struct reader *r = reader;
    feed_of(r, queue)->is_counted = false;
    const bool ok = sqs_request_check(request);
    const struct json *failed = member_array(request->reply, "Failed");
    if (!ok && sqs_request_failure(request) != SQS_TRANSIENT) {
        back_off(r, queue, request);
    } else if (!ok || json_count(failed) > 0) {
        if (ok)
            (void)sqs_entry_outcome(request, json_at(failed, 0));
        source_fail(r->context,
                    "SQS did not delete a stored message, which will be received again (%s)",
                    r->context->error);
        reader_warn(&r->warning, r->context, queue);
    }
}

/* -- starting polls -------------------------------------------------------------------------- */

/* What the polls use, of dead letters and of live messages. */
struct usage {
    struct {
        size_t polls, messages, bytes;
    } kinds[2];
    size_t idle_polls;
};

static struct usage measure(const struct reader *r) {
    struct usage u = {0};
    for (const struct poll *p = r->polls; p < r->polls + POLLS; p++) {
        if (p->request == NULL)
            continue;
        const bool is_done = p->request->is_done;
        u.kinds[p->queue.is_live].polls++;
        u.kinds[p->queue.is_live].messages += p->requested - MIN(p->taken, p->requested);
        u.kinds[p->queue.is_live].bytes += is_done ? p->request->reply_bytes : p->reserved_bytes;
        u.idle_polls += p->is_idle && !is_done;
    }
    return u;
}

/* The number of messages that a new poll of this queue may request. */
static size_t poll_size(const struct reader *r, size_t index, const struct usage *u,
                        struct source_demand demand) {
    const struct sqs_queue *q = &r->queues->items[index];
    const struct feed *f = &r->feeds[index];
    const size_t size =
        MIN(MIN(f->window, SQS_BATCH_ENTRIES), KIND_BYTES / 4 / (f->message_bytes + 1) + 1);
    if (f->requested + size > f->window || u->kinds[q->is_live].polls == KIND_POLLS ||
        u->kinds[q->is_live].bytes >= KIND_BYTES || (f->window == 1 && u->idle_polls == IDLE_POLLS))
        return 0;
    /* The long poll of an idle queue must not keep the last room from a busy live queue. */
    const size_t reserved = q->is_live ? f->requested : u->kinds[false].messages;
    const size_t wanted = *demand_for(&demand, q->is_live);
    return MIN(size, wanted - MIN(wanted, reserved));
}

/* Idle queues that take turns share one long poll's time, so that each costs the same however many there are. */
static size_t wait_seconds(const struct reader *r, const struct feed *f, size_t demand) {
    const size_t polls = MIN(IDLE_POLLS, demand);
    if (f->window > 1 || f->is_refused)
        return 1;
    if (r->queues->count <= polls)
        return SQS_POLL_SECONDS;
    const bool is_quiet = f->last_poll > 0 && clock_awake_ms() >= r->active_until;
    return is_quiet ? MAX(SQS_POLL_SECONDS * polls / r->queues->count, 1) : 1;
}

static void start_poll(struct reader *r, struct poll *p, size_t index, size_t size, size_t demand) {
    struct feed *f = &r->feeds[index];
    *p = (struct poll){.queue = r->queues->items[index],
                       .requested = size,
                       .reserved_bytes = POLL_BYTES_MIN + size * f->message_bytes * 3 / 2,
                       .failures = f->failures,
                       .is_idle = f->window == 1};
    f->requested += size;
    p->request = sqs_request_new(r->client, "ReceiveMessage", p->queue.url);
    p->request->pause_bytes = p->reserved_bytes;
    struct json_writer *w = &p->request->parameters;
    sqs_put_all(w, "AttributeNames");
    sqs_put_all(w, "MessageAttributeNames");
    member_put_number(w, "MaxNumberOfMessages", size);
    member_put_number(w, "VisibilityTimeout", r->visibility_seconds);
    member_put_number(w, "WaitTimeSeconds", wait_seconds(r, f, demand));
    f->last_poll = ++r->poll_count;
    sqs_request_start(p->request);
}

static void start_polls(struct reader *r, struct source_demand demand) {
    const int64_t now = clock_awake_ms();
    for (struct poll *p = r->polls; p < r->polls + POLLS; p++) {
        if (p->request != NULL)
            continue;
        const struct usage u = measure(r);
        size_t next = 0, next_size = 0;
        for (size_t i = 0; i < r->queues->count; i++) {
            const size_t size = now < r->feeds[i].retry_at ? 0 : poll_size(r, i, &u, demand);
            if (size > 0 && (next_size == 0 || r->feeds[i].last_poll < r->feeds[next].last_poll)) {
                next = i;
                next_size = size;
            }
        }
        if (next_size == 0)
            return;
        start_poll(r, p, next, next_size, *demand_for(&demand, r->queues->items[next].is_live));
    }
}

/* Continues one of the replies that exceed their reservation, once the previous one of its kind is stored. */
static void resume_large_reply(struct reader *r) {
    bool is_waiting[2] = {false, false};
    for (const struct poll *p = r->polls; p < r->polls + POLLS; p++) {
        if (p->request == NULL || p->request->pause_bytes > 0)
            continue;
        if (!p->request->is_done)
            return;
        is_waiting[p->queue.is_live] = true;
    }
    for (size_t i = 0; i < POLLS; i++) {
        const struct poll *p = &r->polls[r->next_resumed++ % POLLS];
        if (p->request != NULL && p->request->is_paused && !is_waiting[p->queue.is_live]) {
            rest_request_resume(p->request);
            return;
        }
    }
}

/* -- finishing polls ------------------------------------------------------------------------- */

static void take_messages(struct reader *r, struct poll *p, const struct json *messages,
                          size_t *wanted, struct source_batch *batch) {
    const struct json *stored[SQS_BATCH_ENTRIES];
    size_t count = 0;
    while (*wanted > 0 && count < SQS_BATCH_ENTRIES && p->taken < json_count(messages) &&
           !source_batch_is_full(batch)) {
        const struct json *element = json_at(messages, p->taken++);
        struct sqs_message m;
        sqs_message_init(&m, element, p->queue.name, p->queue.is_live);
        if (source_batch_add(batch, &m.record)) {
            stored[count++] = element;
        } else {
            source_fail(r->context, SOURCE_TOO_LARGE_WARNING);
            reader_warn(&r->warning, r->context, p->queue.name);
        }
        sqs_message_release(&m);
        --*wanted;
    }
    sqs_receipt_add(source_batch_receipt(batch), &p->queue, stored, count);
}

/* A paused or full source must not hide dead letters. True if the rest of the reply was given back. */
static bool give_back_if_unwanted(struct reader *r, struct poll *p, const struct json *messages,
                                  size_t demand) {
    const int64_t now = clock_awake_ms();
    if (demand > 0 || p->unwanted_since == 0)
        p->unwanted_since = now;
    if (p->queue.is_live || now - p->unwanted_since < GIVE_BACK_MS)
        return false;
    sqs_receipts_give_back(&r->receipts, p->queue.url, messages, p->taken);
    return true;
}

static void adjust_window(struct feed *f, const struct poll *p, size_t received) {
    if (2 * received > p->requested)
        f->window = MIN(f->window + received, WINDOW_MAX);
    else if (received == 0 && f->requested == 0)
        f->window = 1;
    else
        f->window = MAX(f->window - MIN(f->window, p->requested - received), 1);
    f->message_bytes = received > 0 ? p->request->reply_bytes / received : 0;
    f->failures = 0;
}

static void finish_poll(struct reader *r, struct poll *p, size_t *wanted,
                        struct source_batch *batch) {
    const bool ok = sqs_request_check(p->request);
    const struct json *messages = ok ? member_array(p->request->reply, "Messages") : NULL;
    const size_t demand = *wanted, index = sqs_queues_index(r->queues, p->queue.name);
    struct feed *f = &r->feeds[index];
    if (p->unwanted_since == 0 && json_count(messages) > 0) {
        f->is_counted = false;
        r->active_until = clock_awake_ms() + ACTIVE_MS;
    }
    take_messages(r, p, messages, wanted, batch);
    if (p->taken < json_count(messages) && !give_back_if_unwanted(r, p, messages, demand))
        return;
    f->requested -= MIN(f->requested, p->requested);
    f->was_read |= ok;
    f->is_refused = !ok && (f->is_refused || sqs_request_failure(p->request) != SQS_TRANSIENT);
    if (ok)
        adjust_window(f, p, json_count(messages));
    else if (p->failures == f->failures)
        back_off(r, p->queue.name, p->request);
    rest_request_free(p->request);
    p->request = NULL;
}

/* Starts at the reply that did not fit into the last batch. */
static void finish_polls(struct reader *r, struct source_demand *demand,
                         struct source_batch *batch) {
    for (size_t i = 0; i < POLLS; i++, r->next_finished++) {
        struct poll *p = &r->polls[r->next_finished % POLLS];
        if (p->request != NULL && p->request->is_done)
            finish_poll(r, p, demand_for(demand, p->queue.is_live), batch);
        if (source_batch_is_full(batch))
            return;
    }
}

/* -- the interface --------------------------------------------------------------------------- */

void *sqs_reader_open(struct source_context *context, const struct source_position *positions,
                      size_t count) {
    (void)positions, (void)count;
    struct sqs_client *client = sqs_client_new(context);
    if (client == NULL)
        return NULL;
    struct reader *r = mem_alloc(sizeof *r);
    r->context = context;
    r->client = client;
    r->receipts = (struct sqs_receipts){.client = client,
                                        .originals = context->config->shared,
                                        .on_deleted = on_deleted,
                                        .owner = r};
    r->queues = mem_alloc(sizeof *r->queues);
    r->lag = -1;
    if (sqs_visibility_timeout(context, &r->visibility_seconds) && discover(r))
        return r;
    sqs_reader_close(r);
    return NULL;
}

bool sqs_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                        struct source_batch *batch) {
    struct reader *r = reader;
    if (r->error[0] != '\0')
        return source_fail(r->context, "%s", r->error);
    const int64_t now = clock_awake_ms();
    if (now >= r->discovery_at && !rediscover(r))
        return false;
    /* The wait comes last, because the source may be paused meanwhile. The next call takes its replies. */
    const struct source_demand before = demand;
    finish_polls(r, &demand, batch);
    start_polls(r, demand);
    if (now >= r->count_at)
        update_lag(r);
    resume_large_reply(r);
    for (const struct poll *p = r->polls; p < r->polls + POLLS; p++)
        if (p->request != NULL && p->request->is_done && *demand_for(&demand, p->queue.is_live) > 0)
            wait_ms = 0;
    const bool has_records = demand.dead < before.dead || demand.live < before.live;
    sqs_client_run(r->client, has_records ? 0 : wait_ms);
    (void)sqs_receipts_collect(&r->receipts);
    return true;
}

bool sqs_reader_acknowledge(void *reader, struct span receipt) {
    struct reader *r = reader;
    sqs_receipts_delete(&r->receipts, receipt, r->context);
    return true;
}

void sqs_reader_progress(void *reader, struct source_progress *ret) {
    const struct reader *r = reader;
    *ret = (struct source_progress){.lag = r->lag, .is_stalled = r->queues->denied[0] != '\0'};
    for (size_t i = 0; i < r->queues->count; i++)
        ret->is_stalled |= !r->queues->items[i].is_live && r->feeds[i].failures > 1;
    if (reader_warning_show(&r->warning, ret))
        return;
    if (r->queues->denied[0] != '\0')
        memcpy(ret->warning, r->queues->denied, sizeof ret->warning);
    else if (r->queues->unmatched != NULL)
        snprintf(ret->warning, sizeof ret->warning, "no queue matches %s%s", r->queues->unmatched,
                 strchr(r->queues->unmatched, '*') ? "" : ": it " SQS_NOT_FOUND);
}

void sqs_reader_list_queues(void *reader, struct source_queues *list) {
    const struct reader *r = reader;
    for (size_t i = 0; i < r->queues->count; i++)
        if (!r->queues->items[i].is_live)
            source_queues_add(list, span_str(r->queues->items[i].name), r->feeds[i].was_read,
                              r->feeds[i].is_refused ? "SQS refuses the requests" : "");
}

void sqs_reader_close(void *reader) {
    struct reader *r = reader;
    char error[SOURCE_TEXT_MAX]; /* of the call that failed, which late replies must not replace */
    memcpy(error, r->context->error, sizeof error);
    for (struct poll *p = r->polls; p < r->polls + POLLS; p++) {
        const struct json *messages =
            p->request ? member_array(p->request->reply, "Messages") : NULL;
        if (!p->queue.is_live && p->taken < json_count(messages))
            sqs_receipts_give_back(&r->receipts, p->queue.url, messages, p->taken);
        rest_request_free(p->request);
    }
    sqs_receipts_release(&r->receipts);
    memcpy(r->context->error, error, sizeof error);
    sqs_client_free(r->client);
    free(r->queues);
    free(r);
}
