/* The reader of an outbox table (src/sources/postgres/README.md#receipts). The session's thread and the loop take turns, so
 * they need no lock:
 *
 *   thread: delete the last batch, read and parse the next -> loop: store it, and wait until it is durable -> thread ...
 *
 * With a backlog, the thread reads first and only begins the deletion, which the database then runs beside the loop's turn.
 *
 * O1 A row is deleted only when its message and its receipt are durable.
 * O2 No stored row is read again: a read excludes the last batch, and all earlier ones are deleted. After a start or a failure, all rows
 *    that have a receipt are deleted first.
 * O3 Every read begins at the lowest id, because a transaction can commit a low id at any time.
 * O4 Once a queue has refused a row, none of its later rows is stored before that one.
 * O5 Only one source of this server reads a table. Each connection begins with a measurement, which also identifies the table.
 * O6 A call's ticket is served only by a read that began after the call, reached the end of the table, and was stored. */
#include "sources/runner/runner.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/clock_guard.h"
#include "engine/memory.h"
#include "engine/sources.h"
#include "net/loop.h"
#include "sources/postgres/table.h"
#include "sources/runner/outbox_catch_up.h"
#include "sources/runner/outbox_contention.h"
#include "sources/runner/outbox_tickets.h"
#include "sources/runner/outbox_waits.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { POLL_MS = 100, MEASURE_MS = 1000, RECONNECT_MS = 60000 };
enum { MEASURE_SHARE = 20 }; /* counting a large backlog takes at most this fraction of the time */

struct source_outbox {
    struct source_session session; /* first */
    struct runner *runner;
    struct outbox_limits limits;
    size_t payload_bytes_max;
    struct outbox_receipts *receipts;

    struct outbox_batch batch;
    struct buf stored;      /* the keys of the rows to delete */
    bool needs_cleanup;     /* O2 */
    uint64_t cleaned_count; /* rows that the last run has deleted for that reason */
    atomic_bool
        is_deleting; /* rows that this connection has read are stored, and still in the table */
    bool may_read, has_more, has_read_failed, should_reconnect;
    struct buf full_queues; /* struct full_queue */
    struct outbox_tickets tickets;

    size_t deleting_count; /* the rows of the deletion in progress, unless it is a cleanup */
    struct outbox_contention contention;
    int64_t run_began_at; /* server time */

    struct outbox_backlog backlog;
    bool has_looked;   /* for another reader, at least once */
    bool has_measured; /* the last run has done that instead of reading */
    int64_t measure_at;

    /* Loop only. */
    bool lacks_room, was_overdue;
    int64_t connected_at;
    struct outbox_waits waits;
};

static size_t full_count(const struct source_outbox *o) {
    return o->full_queues.n / sizeof(struct full_queue);
}

static size_t stored_count(const struct source_outbox *o) {
    return o->stored.n / sizeof(struct outbox_key);
}

/* -- the thread ---------------------------------------------------------------------------------- */

static void *open_table(struct source_context *context) {
    struct source_outbox *o = (void *)((char *)context - offsetof(struct source_session, context));
    o->measure_at = 0;
    o->deleting_count = 0;
    return outbox_table_open(context, o->limits);
}

static void close_table(void *table) {
    outbox_table_close(table);
}

/* After a restart, a pool still shows the last statement of this server's previous process. A real reader is still there later. */
static bool confirm_first_sighting(struct source_outbox *o) {
    if (!o->has_looked && o->backlog.has_other_reader) {
        for (int ms = 0; ms <= OUTBOX_SIGHTING_MS && !source_is_stopping(&o->session.context);
             ms += POLL_MS)
            (void)poll(NULL, 0, POLL_MS);
        if (!outbox_table_measure(o->session.handle, &o->backlog))
            return false;
    }
    o->has_looked = true;
    return true;
}

static bool measure(struct source_outbox *o) {
    const int64_t began_at = clock_awake_ms();
    if (!outbox_table_measure(o->session.handle, &o->backlog))
        return false;
    const int64_t took_ms = clock_awake_ms() - began_at;
    o->has_measured = confirm_first_sighting(o);
    o->measure_at = clock_awake_ms() + MAX(MEASURE_MS, MEASURE_SHARE * took_ms);
    return o->has_measured;
}

static bool read_batch(struct source_outbox *o, size_t undeleted_count) {
    const struct outbox_exclusions excluded = {.queues = (const void *)o->full_queues.p,
                                               .queue_count = full_count(o),
                                               .rows = (const void *)o->stored.p,
                                               .row_count = undeleted_count};
    if (o->has_read_failed) /* the rows may be so large that it timed out */
        outbox_table_begin_with_one_row(o->session.handle);
    tickets_begin_read(&o->tickets);
    o->has_read_failed = !outbox_table_read(o->session.handle, &excluded, &o->batch, &o->has_more);
    tickets_end_read(&o->tickets, !o->has_read_failed && !o->has_more);
    return !o->has_read_failed;
}

static void parse_batch(struct source_outbox *o) {
    for (size_t i = 0; i < o->batch.count; i++)
        outbox_row_parse(&o->batch.rows[i], o->payload_bytes_max);
}

/* Returns when it has rows, or when the loop has something to report or to decide. */
static bool poll_table(struct source_outbox *o) {
    outbox_table_announce(o->session.handle, o->may_read);
    do {
        if (!o->may_read)
            (void)poll(NULL, 0, POLL_MS);
        else if (!o->has_more)
            tickets_sleep(&o->tickets, POLL_MS);
        o->has_more = false;
        if (o->may_read && !read_batch(o, 0))
            return false;
    } while (o->batch.count + full_count(o) == 0 && !tickets_have_progress(&o->tickets) &&
             clock_awake_ms() < o->measure_at && !source_is_stopping(&o->session.context));
    parse_batch(o);
    return true;
}

static bool begin_delete(struct source_outbox *o) {
    o->deleting_count = stored_count(o);
    return outbox_table_begin_delete(o->session.handle, (const void *)o->stored.p, stored_count(o));
}

static bool await_delete(struct source_outbox *o) {
    struct outbox_table *table = o->session.handle;
    const size_t count = o->deleting_count;
    const uint64_t before = outbox_table_deleted_count(table);
    o->deleting_count = 0;
    if (!outbox_table_await_delete(table))
        return false;
    const size_t deleted = MIN(outbox_table_deleted_count(table) - before, count);
    if (count > 0)
        contention_note_deletion(&o->contention, o->run_began_at, count, count - deleted);
    return true;
}

static bool read_ahead(struct source_outbox *o) {
    const bool ok = await_delete(o) && read_batch(o, stored_count(o)) && begin_delete(o);
    if (ok)
        parse_batch(o);
    else
        o->batch.count = 0;
    return ok;
}

static bool clean_up(struct source_outbox *o) {
    struct outbox_table *table = o->session.handle;
    const uint64_t before = outbox_table_deleted_count(table);
    const bool ok = outbox_table_delete(table, (const void *)o->stored.p, stored_count(o));
    o->cleaned_count = outbox_table_deleted_count(table) - before;
    return ok;
}

static bool delete_stored(struct source_outbox *o) {
    bool ok = await_delete(o);
    if (ok && (o->stored.n > 0 || o->needs_cleanup)) {
        outbox_table_release_rows(o->session.handle);
        ok = o->needs_cleanup ? clean_up(o) : begin_delete(o) && await_delete(o);
    }
    atomic_store(&o->is_deleting, false);
    return ok;
}

static bool use_table(struct source_outbox *o) {
    if (o->should_reconnect)
        return delete_stored(o) && outbox_table_reconnect(o->session.handle) && measure(o);
    const bool should_measure = clock_awake_ms() >= o->measure_at;
    if (o->has_more && o->may_read && o->stored.n > 0 && !o->needs_cleanup && !should_measure)
        return read_ahead(o);
    return delete_stored(o) && (should_measure ? measure(o) : poll_table(o));
}

static bool run(struct source_session *s) {
    const bool ok =
        source_session_connect(s, open_table, close_table) && use_table((struct source_outbox *)s);
    if (!ok)
        source_session_disconnect(s, close_table);
    return ok;
}

static bool run_last(struct source_session *s) {
    const bool ok = delete_stored((struct source_outbox *)s);
    source_session_disconnect(s, close_table);
    return ok;
}

/* -- storing ------------------------------------------------------------------------------------- */

static void exclude_queue(struct source_outbox *o, const struct outbox_row *refused) {
    struct full_queue q = {.payload_bytes = refused->message.payload.n};
    memcpy(q.name, refused->queue.p, refused->queue.n);
    buf_add(&o->full_queues, &q, sizeof q);
}

static void readmit_queues(struct source_outbox *o) {
    struct full_queue *queues = (void *)o->full_queues.p;
    size_t kept = 0;
    for (size_t i = 0; i < full_count(o); i++)
        if (!engine_outbox_queue_has_room(o->runner->service->engine, span_str(queues[i].name),
                                          queues[i].payload_bytes))
            queues[kept++] = queues[i];
    o->full_queues.n = kept * sizeof *queues;
}

static void release_batch(struct source_outbox *o) {
    for (size_t i = 0; i < o->batch.count; i++)
        outbox_row_release(&o->batch.rows[i]);
    o->batch.count = o->batch.done = 0;
}

/* O6. Call it before full queues are readmitted. */
static void end_read(struct source_outbox *o, bool is_stored) {
    const struct service *service = o->runner->service;
    tickets_settle(&o->tickets, loop_now(service->loop), is_stored, buf_span(&o->full_queues));
    catch_up_notify(service->sources);
}

/* Rows without an outcome stay in the table. */
static void end_batch(struct source_outbox *o) {
    struct source_totals *totals = &o->runner->totals;
    const size_t were_full = full_count(o);
    for (size_t i = 0; i < o->batch.done; i++) {
        const struct outbox_row *row = &o->batch.rows[i];
        const enum outbox_outcome outcome = o->batch.outcomes[i];
        totals->consumed += outcome == OUTBOX_ENQUEUED;
        totals->collected += outcome == OUTBOX_DEAD_LETTER;
        totals->repeated += outcome == OUTBOX_REPEATED;
        if (outcome == OUTBOX_QUEUE_FULL)
            exclude_queue(o, row);
        else if (outcome != OUTBOX_BEHIND)
            buf_add(&o->stored, &row->key, sizeof row->key);
    }
    end_read(o, o->batch.done == o->batch.count);
    /* Otherwise queues that take a few rows at a time would fill every batch, and the others would never get a turn. */
    if (full_count(o) == were_full)
        readmit_queues(o);
    o->has_more &= o->batch.done == o->batch.count;
    if (o->stored.n > 0)
        atomic_store(&o->is_deleting, true);
    release_batch(o);
}

/* One step. False while the batch needs more. */
static bool store_batch(struct source_outbox *o) {
    struct runner *r = o->runner;
    struct service *service = r->service;
    if (!r->is_paused && !r->is_closing) {
        if (service_defers_background(service))
            return false;
        const enum err e = engine_outbox_store(service->engine, service_now(service), r->name,
                                               o->receipts, &o->batch);
        r->stored_end = service_position(service);
        o->lacks_room = e != OK;
        loop_again(service->loop);
        if (e == OK && o->batch.done < o->batch.count)
            return false;
    }
    end_batch(o);
    return true;
}

/* -- the status ---------------------------------------------------------------------------------- */

static void explain_wait(const struct source_outbox *o, char out[static SOURCE_TEXT_MAX]) {
    const struct runner *r = o->runner;
    const struct full_queue *full = (const void *)o->full_queues.p;
    const size_t n = (size_t)snprintf(
        out, SOURCE_TEXT_MAX,
        "a row has waited in the outbox for %d minutes or more: ", OUTBOX_OVERDUE_MS / 60000);
    char *reason = out + n;
    if (r->is_paused)
        snprintf(reason, SOURCE_TEXT_MAX - n, "the source is paused");
    else if (!o->may_read || o->lacks_room)
        snprintf(reason, SOURCE_TEXT_MAX - n, "the server's disk or memory is full");
    else if (full_count(o) > 0)
        snprintf(reason, SOURCE_TEXT_MAX - n, "the queue %s is full", full->name);
    else if (o->backlog.has_oversized)
        snprintf(reason, SOURCE_TEXT_MAX - n, "%.400s", r->progress.warning);
    else
        snprintf(reason, SOURCE_TEXT_MAX - n, "the source is still reading the backlog");
}

/* After an outage of the database, a row that has waited leaves at once. It takes two readings to be overdue. */
static void check_waiting_rows(struct source_outbox *o) {
    struct runner *r = o->runner;
    const struct outbox_backlog *b = &o->backlog;
    const int64_t now = service_now(r->service);
    if (b->rows == 0)
        o->waits.count = 0;
    const int64_t since = b->rows == 0 ? 0 : waits_update(&o->waits, now, b->min_id, b->max_id);
    const bool is_overdue = since != 0 && now - since >= OUTBOX_OVERDUE_MS;
    r->oldest_row_at = MIN(now - b->oldest_ms, since);
    if (r->overdue[0] == '\0')
        r->overdue_since = since + OUTBOX_OVERDUE_MS;
    r->overdue[0] = '\0';
    if (is_overdue && o->was_overdue)
        explain_wait(o, r->overdue);
    o->was_overdue = is_overdue;
}

static void report_backlog(struct source_outbox *o) {
    struct runner *r = o->runner;
    const struct outbox_backlog *b = &o->backlog;
    r->progress.lag = b->rows;
    r->progress.warning[0] = '\0';
    /* As a stall, the warning pages even if the two readers never take the same row. */
    r->progress.is_stalled = contention_has_other_reader(&o->contention, service_now(r->service));
    if (r->progress.is_stalled)
        snprintf(
            r->progress.warning, SOURCE_TEXT_MAX,
            "another reader takes rows from this table, so their messages are missing here or exist twice; stop one of the two");
    else if (b->has_oversized)
        snprintf(r->progress.warning, SOURCE_TEXT_MAX,
                 "the row with id %" PRId64
                 " cannot be stored whole, and stays in the table; save and delete it there. "
                 "A row needs a uuid, and has at most %zu bytes in `message` and %zu in `queue`",
                 b->oversized_id, o->limits.message_bytes, o->limits.queue_bytes);
    check_waiting_rows(o);
}

/* -- turns --------------------------------------------------------------------------------------- */

/* O5. False if another source has the table. */
static bool claim_table(struct source_outbox *o) {
    struct runner *r = o->runner;
    r->table_id[0] = '\0';
    const struct runner *other = sources_find_reader(r->service->sources, o->backlog.table_id);
    if (other == NULL) {
        memcpy(r->table_id, o->backlog.table_id, sizeof r->table_id);
        return true;
    }
    char error[SOURCE_TEXT_MAX];
    snprintf(error, sizeof error, "the source %s already reads this table; remove one of the two",
             other->definition->name);
    source_session_fail(&o->session, error);
    o->measure_at = 0; /* so that the next run does not read either */
    return false;
}

/* A restored server beside another reader is probably a rehearsal, which must not drain the production database. */
static void pause_if_restored(struct runner *r) {
    struct service *service = r->service;
    if (r->is_paused || r->is_closing || !engine_clock_status(service->engine).is_restored)
        return;
    const struct act act = {span_str("nixie"),
                            span_str("this server was restored, and the table has another reader")};
    if (engine_source_pause(service->engine, service_now(service), r->name, true, &act) != OK)
        return; /* the disk is full, so the source reads nothing either */
    r->is_paused = true;
    r->stored_end = service_position(service);
    log_warn("source %s: paused, because %s", r->definition->name, (const char *)act.reason.p);
}

static void check_other_readers(struct source_outbox *o) {
    struct runner *r = o->runner;
    if (o->has_measured)
        contention_note_sighting(&o->contention, o->backlog.has_other_reader);
    const int64_t now = service_now(r->service);
    const uint64_t lost = contention_take_lost(&o->contention, now);
    r->totals.lost += lost;
    if (lost > 0)
        r->totals.lost_at = now;
    if (lost > 0 || (o->has_measured && o->backlog.has_other_reader))
        pause_if_restored(r);
}

static void end_run(struct source_outbox *o) {
    struct source_session *s = &o->session;
    struct runner *r = o->runner;
    buf_release(&o->stored);
    r->totals.repeated += o->cleaned_count;
    o->cleaned_count = 0;
    o->needs_cleanup = !s->is_ok;
    r->is_connected = s->is_ok;
    check_other_readers(o);
    if (!s->is_ok) {
        atomic_store(&o->is_deleting, false);
        source_session_fail(s, s->context.error);
        r->progress.lag = -1;
        r->oldest_row_at = 0;
        o->was_overdue = false;
        end_read(o, false);
    } else if (o->has_measured) {
        if (claim_table(o))
            report_backlog(o);
    } else {
        source_session_recover(s);
        for (size_t i = 0; i < o->batch.count; i++)
            if (o->batch.rows[i].created_at < 0)
                o->batch.rows[i].created_at = service_now(r->service);
        o->lacks_room &= o->batch.count > 0;
        if (o->batch.count == 0) {
            end_read(o, true);
            readmit_queues(o);
        }
    }
    o->has_measured = false;
}

static void begin_run(struct source_outbox *o) {
    struct runner *r = o->runner;
    const bool has_room =
        service_has_room(r->service) && !engine_memory_is_full(r->service->engine);
    o->may_read = has_room && !r->is_paused;
    const int64_t now = o->run_began_at = service_now(r->service);
    o->should_reconnect =
        o->session.handle != NULL && imaxabs(now - o->connected_at) >= RECONNECT_MS;
    if (o->session.handle == NULL || o->should_reconnect)
        o->connected_at = now;
    r->is_full = !has_room || o->lacks_room || full_count(o) > 0;
    if (o->needs_cleanup)
        receipts_list(o->receipts, &o->stored);
    source_session_start(&o->session, run);
}

static void outbox_turn(void *reader) {
    struct source_outbox *o = reader;
    struct source_session *s = &o->session;
    const struct runner *r = o->runner;
    if (source_session_reap(s))
        end_run(o);
    if (s->is_busy || (o->batch.count > 0 && !store_batch(o)) ||
        !service_is_committed(r->service, r->stored_end))
        return;
    if (r->is_closing && s->handle != NULL)
        source_session_start(s, run_last);
    else if (!r->is_closing && !sources_are_disabled(r->service) && source_session_is_ready(s))
        begin_run(o);
}

/* From the reading of a batch until its rows are deleted. */
static bool outbox_is_settling(void *reader) {
    struct source_outbox *o = reader;
    return atomic_load(&o->is_deleting) || (!o->session.is_busy && o->batch.count > 0);
}

enum catch_up_state outbox_request_read(void *reader, struct span queue, uint64_t ticket) {
    struct source_outbox *o = reader;
    return tickets_request(&o->tickets, loop_now(o->runner->service->loop), queue, ticket);
}

static void *outbox_new(struct runner *runner) {
    struct source_outbox *o = mem_alloc(sizeof *o);
    struct service *service = runner->service;
    source_session_init(&o->session, service, runner->definition);
    o->runner = runner;
    o->limits = engine_outbox_limits(service->engine);
    o->payload_bytes_max = service->limits.payload_bytes_most;
    o->receipts = engine_outbox_receipts(service->engine, runner->name);
    o->stored = o->full_queues = (struct buf){.max = SIZE_MAX};
    tickets_init(&o->tickets);
    o->needs_cleanup = o->has_more = true;
    runner->sessions[PART_READER] = &o->session;
    return o;
}

static void outbox_free(void *reader) {
    struct source_outbox *o = reader;
    source_session_join(&o->session);
    release_batch(o);
    source_session_disconnect(&o->session, close_table);
    receipts_free(o->receipts);
    tickets_release(&o->tickets);
    buf_release(&o->stored);
    buf_release(&o->full_queues);
    free(o);
}

const struct reader_type outbox_reader = {
    .create = outbox_new,
    .turn = outbox_turn,
    .is_settling = outbox_is_settling,
    .destroy = outbox_free,
};
