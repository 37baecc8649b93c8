#include "protocols/otlp/report.h"

#include "engine/reports.h"
#include "engine/topics.h"
#include "engine/topology.h"
#include "service/service.h"

/* An AMQP span's destination may be an exchange or a routing key, which all copies of a message share. A queue without
 * bindings holds no such copy. */
static bool is_unbound_queue(const struct engine *e, struct span name) {
    struct queue_amqp_view queue;
    struct exchange_view exchange;
    struct binding_new binding;
    return name.n > 0 && engine_queue_amqp(e, name, &queue) == OK &&
           !engine_oldest_binding(e, name, &binding) && engine_exchange(e, name, &exchange) != OK;
}

static enum err submit(struct otlp_reporter *r, const struct error_report *report,
                       enum report_outcome *ret_outcome) {
    struct service *s = r->service;
    if (report->queue.n == 0 || authorize(s, r->principal, ACTION_REPORT, report->queue))
        return engine_report_error(s->engine, service_now(s), report, ret_outcome);
    r->denials++;
    return OK;
}

enum err otlp_report(void *ctx, const struct otlp_target *t, const struct otlp_exception *e) {
    struct otlp_reporter *r = ctx;
    /* A delivery that only logged an error may have succeeded, and have forwarded a copy that failed elsewhere. */
    const bool is_queue =
        t->is_queue || (!e->is_outcome && is_unbound_queue(r->service->engine, t->destination));
    struct error_report report = {.queue = is_queue ? t->destination : span_of(NULL, 0),
                                  .permitted = principal_queues(r->service, r->principal),
                                  .message_id = t->message_id,
                                  .is_sender_id = t->is_sender_id,
                                  .is_external = t->is_external,
                                  .failed_at = e->time,
                                  .error_class = e->type,
                                  .error = e->message,
                                  .detail = e->stacktrace,
                                  .worker = e->worker,
                                  .worker_version = e->worker_version};
    if (span_context_is_valid(&t->parent)) {
        report.trace_id = span_of(t->parent.trace_id, sizeof t->parent.trace_id);
        report.parent_span_id = span_of(t->parent.span_id, sizeof t->parent.span_id);
    }
    r->calls++;
    enum report_outcome outcome = REPORT_WAITING;
    const enum err result = submit(r, &report, &outcome);
    if (result != OK || outcome != REPORT_AMBIGUOUS || is_queue ||
        !is_unbound_queue(r->service->engine, t->destination))
        return result;
    report.queue = t->destination;
    return submit(r, &report, &outcome);
}
