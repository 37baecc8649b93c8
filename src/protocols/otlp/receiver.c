#include "protocols/otlp/receiver.h"

#include "base/hash.h"
#include "base/mem.h"
#include "net/crypto.h"
#include "net/loop.h"
#include "protocols/otlp/otlp.h"
#include "protocols/otlp/report.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* In one loop iteration. A report may read from the disk; other records only take memory. */
enum { STEP_REPORTS = 16, STEP_RECORDS = 2000 };

struct otlp_upload {
    struct loop_aside aside; /* first */
    TAILQ_ENTRY(otlp_upload) order;
    struct otlp_receiver *receiver; /* NULL if it was freed during decoding */
    struct otlp_caller *caller;     /* NULL if it left during decoding */
    enum { UPLOAD_WAITING, UPLOAD_DECODING, UPLOAD_APPLYING } state;
    struct kept_request kept; /* holds the body, unless `copy` does */
    char *copy;
    struct otlp_request request;
    enum err result;
    struct otlp_export export;
    size_t applied; /* records */
};

static void free_upload(struct otlp_upload *u) {
    kept_request_release(&u->kept);
    free(u->copy);
    otlp_export_release(&u->export);
    free(u);
}

static void start_next(struct otlp_receiver *r) {
    struct otlp_upload *u = r->current = TAILQ_FIRST(&r->waiting);
    if (u == NULL)
        return;
    TAILQ_REMOVE(&r->waiting, u, order);
    u->state = UPLOAD_DECODING;
    loop_aside(r->service->loop, &u->aside);
}

static void finish(struct otlp_upload *u, enum err result, const char *text) {
    start_next(u->receiver);
    if (u->caller != NULL) {
        u->caller->upload = NULL;
        u->caller->done(u->caller, result, text);
    }
    free_upload(u);
}

static void decode(struct loop_aside *a) {
    struct otlp_upload *u = (struct otlp_upload *)a;
    u->result = otlp_export_decode(&u->request, &u->export);
}

static void on_decoded(struct loop_aside *a) {
    struct otlp_upload *u = (struct otlp_upload *)a;
    struct otlp_receiver *r = u->receiver;
    if (r == NULL) {
        free_upload(u);
        return;
    }
    if (u->caller == NULL || u->result != OK) {
        finish(u, u->result, u->export.error);
        return;
    }
    u->state = UPLOAD_APPLYING;
    if (u->request.signal == OTLP_TRACES) {
        r->spans += u->export.item_count;
        r->consumer_spans += u->export.count;
    } else {
        r->log_records += u->export.item_count;
    }
}

void otlp_receive(struct otlp_receiver *receiver, struct otlp_caller *caller, struct connection *k,
                  const struct request *r, const struct otlp_request *request) {
    struct otlp_upload *u = caller->upload = mem_alloc(sizeof *u);
    u->aside = (struct loop_aside){.work = decode, .done = on_decoded};
    u->receiver = receiver;
    u->caller = caller;
    u->request = *request;
    if (!connection_keep(k, r, &u->kept))
        u->copy = spans_keep(&u->request.body, 1);
    TAILQ_INSERT_TAIL(&receiver->waiting, u, order);
    if (receiver->current == NULL)
        start_next(receiver);
}

void otlp_cancel(struct otlp_caller *caller) {
    struct otlp_upload *u = caller->upload;
    if (u == NULL)
        return;
    caller->upload = NULL;
    u->caller = NULL;
    if (u->state == UPLOAD_WAITING) {
        TAILQ_REMOVE(&u->receiver->waiting, u, order);
        free_upload(u);
    } else if (u->state == UPLOAD_APPLYING) {
        finish(u, OK, NULL);
    }
}

/* -- the front end --------------------------------------------------------------------------- */

static bool is_busy(const void *self) {
    const struct otlp_receiver *r = self;
    return r->current != NULL && r->current->state == UPLOAD_APPLYING &&
           !service_defers_background(r->service) && !service_is_hung(r->service);
}

static void work(void *self) {
    struct otlp_receiver *r = self;
    if (!is_busy(r))
        return;
    struct otlp_upload *u = r->current;
    struct otlp_reporter reporter = {.service = r->service, .principal = &u->caller->principal};
    const struct otlp_sender sender = {
        .credential = u->caller->principal.credential, .report = otlp_report, .ctx = &reporter};
    enum err result = OK;
    const size_t end = MIN(u->applied + STEP_RECORDS, u->export.count);
    while (result == OK && u->applied < end && reporter.calls < STEP_REPORTS)
        result = otlp_matcher_add(&r->matcher, &u->export.records[u->applied++], &sender,
                                  service_now(r->service));
    r->denied_errors += reporter.denials;
    if (result != OK || u->applied == u->export.count)
        finish(u, result, err_text(result));
}

static int64_t turn(void *self, int64_t now) {
    return otlp_matcher_expire(&((struct otlp_receiver *)self)->matcher, now);
}

static unsigned gauges(const void *self, struct gauge gauges[FRONT_GAUGES]) {
    const struct otlp_receiver *r = self;
    const struct otlp_matcher *m = &r->matcher;
    const struct gauge all[] = {
        {"nixie_otlp_refused_requests_total", "OTLP requests that were refused.",
         r->refused_requests},
        {"nixie_otlp_spans_total", "Spans received.", r->spans},
        {"nixie_otlp_consumer_spans_total", "Consumer spans received.", r->consumer_spans},
        {"nixie_otlp_log_records_total", "Log records received.", r->log_records},
        {"nixie_otlp_errors_reported_total", "Exceptions reported by message id or trace context.",
         m->reported},
        {"nixie_otlp_errors_denied_total", "Reported exceptions of a queue outside the token's.",
         r->denied_errors},
        {"nixie_otlp_errors_duplicate_total", "Further exceptions of the same span.",
         m->duplicates},
        {"nixie_otlp_errors_without_id_total",
         "Exceptions whose span identifies no single message.", m->without_id},
        {"nixie_otlp_errors_without_span_total", "Logged exceptions without a consumer span.",
         m->without_span},
        {"nixie_otlp_errors_dropped_total", "Logged exceptions dropped for lack of memory.",
         m->logs.dropped},
        {"nixie_otlp_spans_dropped_total", "Consumer spans forgotten early for lack of memory.",
         m->spans.dropped},
        {"nixie_otlp_waiting_bytes", "Memory of logged exceptions that wait for their span.",
         m->logs.bytes},
    };
    static_assert(sizeof all <= FRONT_GAUGES * sizeof *all, "all series fit");
    memcpy(gauges, all, sizeof all);
    return sizeof all / sizeof *all;
}

static void *start(struct service *s, const void *settings) {
    (void)settings;
    struct otlp_receiver *r = mem_alloc(sizeof *r);
    r->service = s;
    char seed[CRYPTO_KEY_DIGITS + 1]; /* senders choose the keys of the hash table */
    crypto_random(CRYPTO_KEY_DIGITS, seed);
    otlp_matcher_init(&r->matcher, hash64(span_str(seed), 0));
    TAILQ_INIT(&r->waiting);
    otlp_register(r);
    return r;
}

/* All callers have left, so only an upload that is being decoded can remain. */
static void release(void *self) {
    struct otlp_receiver *r = self;
    if (r->current != NULL)
        r->current->receiver = NULL;
    otlp_matcher_release(&r->matcher);
    free(r);
}

static const struct setting rows[] = {{0}};

const struct front otlp_front = {
    .name = "otlp",
    .rows = rows,
    .start = start,
    .work = work,
    .turn = turn,
    .is_busy = is_busy,
    .gauges = gauges,
    .free = release,
};
