#include "sources/runner/request.h"

#include "base/mem.h"
#include "model/record_address.h"
#include "net/loop.h"
#include "sources/runner/batch.h"
#include "sources/runner/session.h"
#include "sources/runner/setup.h"
#include "sources/runner/sources.h"
#include "sources/skip_request.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

enum { REPORT_BYTES_MAX = 256 * 1024, REPEAT_BYTES = 16 * 1024 };
/* Any reader can cause a peek, so peeks leave room for the requests of operators. */
enum { RUNNING_MAX = 32, PEEK_RUNNING_MAX = 8 };
enum {
    PROBE_MS = 25000,
    SETUP_MS = 5000,         /* for the first dead letter */
    SETUP_UNKNOWN_MS = 2000, /* if there may be none */
    PLAN_MS = 20000,
    PLAN_TARGET_MS = 250,
    PEEK_MS = 5000,
    SKIP_MS = 120000,
    COMMIT_POLL_NS = 2000000
};

struct source_report {
    struct buf topics, notes;
    int setup_ms; /* 0 if no dead-letter topic has records */
};

enum commit_stage { COMMIT_IDLE, COMMIT_REQUESTED, COMMIT_STORED, COMMIT_FAILED };

struct source_request {
    struct source_session session; /* first */
    struct source_request *next;
    struct source_definition *definition;
    int64_t deadline;
    bool is_released, is_refused;
    struct source_report report;

    struct dialect_proposal proposal; /* probe */
    bool has_stored_letters;

    struct inspection inspection; /* plan */

    struct record_address *addresses; /* peek */
    size_t address_count;

    struct json *body; /* skip */
    char *texts;       /* of the act or the addresses */
    struct skip_request skip;
    struct act act;
    struct buf object;
    struct source_batch batch; /* the loop's while the stage is COMMIT_REQUESTED */
    _Atomic enum commit_stage stage;
    enum err commit_error;
    uint64_t commit_end;
};

/* -- the request's thread ---------------------------------------------------------------------- */

/* Opens an object with one text member. */
static void begin_item(struct buf *list, const char *name, struct span text,
                       struct json_writer *w) {
    uint8_t bytes[2 * SOURCE_TEXT_MAX];
    struct buf utf8 = {.p = bytes, .cap = sizeof bytes, .max = sizeof bytes};
    source_text_add(text, sizeof bytes, &utf8);
    buf_add_str(list, list->n > 0 ? "," : "");
    json_writer_init(w, list);
    json_begin(w, '{');
    json_name(w, name);
    json_put_string(w, buf_span(&utf8));
}

/* `option` may be NULL. */
static void write_note(struct buf *list, enum source_finding kind, const char *option,
                       const char *text) {
    struct json_writer w;
    begin_item(list, "message", span_str(text), &w);
    json_name(&w, "code");
    json_put_str(&w, kind == FINDING_NOTE ? "broker_note" : "broker");
    if (option != NULL) {
        json_name(&w, "option");
        json_put_str(&w, option);
    }
    const char *flag = kind == FINDING_BLIND       ? "blind"
                       : kind == FINDING_MISSING   ? "missing"
                       : kind == FINDING_COMPACTED ? "compacted"
                                                   : NULL;
    if (flag != NULL) {
        json_name(&w, flag);
        json_put_bool(&w, true);
    }
    json_end(&w, '}');
}

void source_report_topic(struct source_report *report, struct span name, bool is_live,
                         int64_t records) {
    struct json_writer w;
    if (!is_live && records != 0)
        report->setup_ms = MAX(report->setup_ms, records > 0 ? SETUP_MS : SETUP_UNKNOWN_MS);
    if (report->topics.n > REPORT_BYTES_MAX)
        return;
    begin_item(&report->topics, "name", name, &w);
    json_name(&w, "live");
    json_put_bool(&w, is_live);
    json_name(&w, "records");
    if (records >= 0)
        json_put_i64(&w, records);
    else
        json_put_null(&w);
    json_end(&w, '}');
}

void source_report_note(struct source_report *report, bool is_warning, const char *format, ...) {
    char text[2 * SOURCE_TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (report->notes.n <= REPORT_BYTES_MAX)
        write_note(&report->notes, is_warning ? FINDING_WARNING : FINDING_NOTE, NULL, text);
}

void source_report_option(struct source_report *report, const char *option, const char *format,
                          ...) {
    char text[2 * SOURCE_TEXT_MAX];
    const size_t n = (size_t)snprintf(text, sizeof text, "The option %s ", option);
    va_list args;
    va_start(args, format);
    vsnprintf(text + n, sizeof text - n, format, args);
    va_end(args);
    if (report->notes.n <= REPORT_BYTES_MAX)
        write_note(&report->notes, FINDING_WARNING, option, text);
}

static bool run_probe(struct source_session *s) {
    struct source_request *r = (struct source_request *)s;
    struct source_report *report = &r->report;
    const struct connector *connector = s->definition->connector;
    const struct source_config *config = &s->definition->config;
    if (config->dead.count > 0 && config->allow.count == 0)
        source_report_note(report, true,
                           "Without `allow`, no letter can be redriven to the broker.");
    if (!connector->probe(&s->context, report))
        return false;
    if (connector->is_log && !r->has_stored_letters && report->setup_ms > 0)
        setup_read_broker(&r->proposal, connector, &s->context, report->setup_ms, &r->batch);
    setup_report(&r->proposal, report);
    setup_check_queues(s, report);
    return true;
}

static void report_destination(struct source_report *report, const struct source_destination *d) {
    struct json_writer w;
    begin_item(&report->topics, "name", d->topic, &w);
    json_name(&w, "consumer");
    if (d->consumer.n > 0)
        json_put_string(&w, d->consumer);
    else
        json_put_null(&w);
    json_name(&w, "letters");
    json_put_u64(&w, d->letters);
    json_name(&w, "findings");
    json_begin(&w, '[');
    struct buf note = {.max = SIZE_MAX};
    enum source_finding kind;
    const char *text;
    for (struct span rest = buf_span(&d->findings); finding_next(&rest, &kind, &text);) {
        buf_clear(&note);
        write_note(&note, kind, NULL, text);
        json_put_raw(&w, buf_span(&note));
        struct buf *notes = &report->notes;
        /* The consumers of a topic share its findings. */
        size_t recent = notes->n < REPEAT_BYTES ? notes->n : REPEAT_BYTES;
        if (recent == 0 || !memmem(notes->p + notes->n - recent, recent, note.p, note.n))
            write_note(notes, kind, NULL, text);
    }
    buf_release(&note);
    json_end(&w, ']');
    json_end(&w, '}');
}

static bool run_plan(struct source_session *s) {
    struct source_request *r = (struct source_request *)s;
    const struct connector *connector = s->definition->connector;
    const struct inspection *in = &r->inspection;
    bool ok = source_session_connect(s, connector->writer_open, connector->writer_close) &&
              inspection_run(&r->inspection, connector, &s->context, s->handle);
    source_session_disconnect(s, connector->writer_close);
    if (s->definition->config.copies)
        source_report_note(&r->report, true,
                           "The source only copies, so the broker keeps its own dead letters. "
                           "Do not redrive them there as well.");
    for (size_t i = 0; i < in->count; i++)
        report_destination(&r->report, &in->destinations[i]);
    return ok;
}

static bool commit_batch(struct source_batch *batch) {
    struct source_request *r = (void *)((char *)batch - offsetof(struct source_request, batch));
    struct source_context *context = &r->session.context;
    (void)source_batch_seal(batch);
    batch->intake.skipped_by = &r->act;
    atomic_store(&r->stage, COMMIT_REQUESTED);
    loop_wake(r->session.service->loop);
    for (enum commit_stage stage; (stage = atomic_load(&r->stage)) != COMMIT_IDLE;) {
        if (stage == COMMIT_FAILED)
            return source_fail(context, "cannot store the records: %s", err_text(r->commit_error));
        if (source_is_stopping(context))
            return source_fail(context, "interrupted before the records were durable");
        nanosleep(&(struct timespec){.tv_nsec = COMMIT_POLL_NS}, NULL);
    }
    source_batch_clear(batch);
    return true;
}

static bool run_skip(struct source_session *s) {
    struct source_request *r = (struct source_request *)s;
    struct json_writer w;
    json_writer_init(&w, &r->object);
    json_begin(&w, '{');
    if (!s->definition->connector->skip(&s->context, &r->skip, &r->batch, &w))
        return false;
    json_end(&w, '}');
    return true;
}

static bool run_peek(struct source_session *s) {
    struct source_request *r = (struct source_request *)s;
    const bool ok =
        s->definition->connector->peek(&s->context, r->addresses, r->address_count, &r->batch);
    (void)source_batch_seal(&r->batch);
    return ok;
}

/* -- the loop ---------------------------------------------------------------------------------- */

static struct source_request *request_new(struct service *s, struct source_definition *d,
                                          int64_t timeout_ms) {
    struct source_request *r = mem_alloc(sizeof *r);
    source_session_init(&r->session, s, d);
    r->definition = d;
    r->deadline = loop_now(s->loop) + timeout_ms;
    r->report.topics = r->report.notes = r->object = (struct buf){.max = SIZE_MAX};
    source_batch_init(&r->batch, &d->config, engine_source_limits(s->engine),
                      s->limits.payload_bytes_most);
    r->batch.commit = commit_batch;
    return r;
}

static struct source_request *start(struct source_request *r,
                                    bool (*run)(struct source_session *)) {
    const struct service *s = r->session.service;
    struct source_requests *list = sources_requests(s->sources);
    r->next = list->first;
    list->first = r;
    r->is_refused =
        s->is_outbound_off || list->running >= (run == run_peek ? PEEK_RUNNING_MAX : RUNNING_MAX);
    if (r->is_refused) {
        (void)source_fail(&r->session.context, "%s",
                          s->is_outbound_off ? "the server's setting `outbound` is off"
                                             : "too many requests to brokers are in progress");
    } else {
        list->running++;
        source_session_start(&r->session, run);
    }
    return r;
}

struct source_request *source_request_probe(struct service *s, struct source_definition *d) {
    struct source_request *r = request_new(s, d, PROBE_MS);
    r->has_stored_letters = setup_read_stored(&r->proposal, s->engine, d);
    return start(r, run_probe);
}

struct source_request *source_request_plan(struct service *s, struct source_definition *d,
                                           const struct send_targets *targets) {
    struct source_request *r =
        request_new(s, d, PLAN_MS + (int64_t)targets->by_name.count * PLAN_TARGET_MS);
    sources_share_credentials(s->sources, d);
    inspection_init(&r->inspection, s->engine, d, targets);
    return start(r, run_plan);
}

struct source_request *source_request_skip(struct service *s, struct source_definition *d,
                                           struct json *body, const struct skip_request *skip,
                                           const struct act *act) {
    struct source_request *r = request_new(s, d, SKIP_MS);
    sources_share_credentials(s->sources, d);
    struct span texts[] = {act->actor, act->reason};
    r->texts = spans_keep(texts, 2);
    r->act = (struct act){texts[0], texts[1]};
    r->body = body;
    r->skip = *skip;
    return start(r, run_skip);
}

struct source_request *source_request_peek(struct service *s, struct source_definition *d,
                                           const struct record_address *addresses, size_t count) {
    struct source_request *r = request_new(s, d, PEEK_MS);
    sources_share_credentials(s->sources, d);
    struct span *topics = mem_alloc(count * sizeof *topics);
    for (size_t i = 0; i < count; i++)
        topics[i] = addresses[i].topic;
    r->texts = spans_keep(topics, count);
    r->addresses = mem_alloc(count * sizeof *addresses);
    r->address_count = count;
    for (size_t i = 0; i < count; i++)
        r->addresses[i] =
            (struct record_address){topics[i], addresses[i].partition, addresses[i].offset};
    free(topics);
    return start(r, run_peek);
}

bool source_request_poll(struct source_request *r, struct source_reply *ret) {
    struct source_session *s = &r->session;
    if (s->is_busy) {
        *ret = (struct source_reply){.error = "the broker did not answer in time"};
        return loop_now(s->service->loop) >= r->deadline;
    }
    source_text_copy(s->context.error, s->error);
    *ret = (struct source_reply){
        .error = s->is_ok ? NULL : s->error,
        .is_refused = r->is_refused,
        .topics = buf_span(&r->report.topics),
        .notes = buf_span(&r->report.notes),
        .experimental_dialect = r->proposal.experimental_dialect,
        .object = buf_span(&r->object),
        .records = &r->batch.intake,
        .return_time = inspection_return_time(&r->inspection, r->definition),
        .round_ms = inspection_round_ms(&r->inspection, r->definition, false),
        .first_round_ms = inspection_round_ms(&r->inspection, r->definition, true)};
    return true;
}

void source_request_release(struct source_request *r) {
    if (r == NULL)
        return;
    r->is_released = true;
    atomic_store(&r->session.is_stopping, true);
}

static void request_free(struct source_request *r) {
    source_session_join(&r->session);
    source_definition_free(r->definition);
    source_batch_release(&r->batch);
    buf_release(&r->report.topics);
    buf_release(&r->report.notes);
    inspection_release(&r->inspection);
    buf_release(&r->object);
    json_free(r->body);
    free(r->addresses);
    free(r->texts);
    free(r);
}

static void serve_commit(struct source_request *r) {
    struct service *s = r->session.service;
    if (atomic_load(&r->stage) == COMMIT_REQUESTED &&
        engine_source_prefetch(s->engine, span_str(r->definition->name), &r->batch.intake)) {
        r->commit_error = engine_source_store(s->engine, service_now(s),
                                              span_str(r->definition->name), &r->batch.intake);
        r->commit_end = service_position(s);
        atomic_store(&r->stage, r->commit_error == OK ? COMMIT_STORED : COMMIT_FAILED);
    }
    if (atomic_load(&r->stage) == COMMIT_STORED && service_is_committed(s, r->commit_end))
        atomic_store(&r->stage, COMMIT_IDLE);
}

void source_requests_turn(struct source_requests *list) {
    for (struct source_request **link = &list->first, *r; (r = *link) != NULL;) {
        struct source_session *s = &r->session;
        if (s->service->draining || s->service->is_outbound_off)
            atomic_store(&s->is_stopping, true);
        if (!atomic_load(&s->is_stopping))
            serve_commit(r);
        list->running -= source_session_reap(s);
        if (r->is_released && !s->is_busy) {
            *link = r->next;
            request_free(r);
        } else {
            link = &r->next;
        }
    }
}

void source_requests_release(struct source_requests *list) {
    for (struct source_request *r; (r = list->first) != NULL;) {
        list->first = r->next;
        request_free(r);
    }
}
