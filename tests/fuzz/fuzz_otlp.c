/* OTLP export requests, and the matcher behind them. The first byte selects JSON and gzip. The rest is read both as traces
 * and as logs, so that one input can hold a span and its log records. */
#include "base/clock.h"
#include "base/limits.h"
#include "fuzz/checks.h"
#include "protocols/otlp/matcher.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_text(struct span text, size_t bytes_max) {
    assert(text.n <= bytes_max && span_is_utf8(text));
}

static enum err check_report(void *ctx, const struct otlp_target *t,
                             const struct otlp_exception *e) {
    bool *fails = ctx;
    assert(otlp_target_is_known(t));
    check_text(t->message_id, OTLP_NAME_BYTES_MAX);
    check_text(t->destination, OTLP_NAME_BYTES_MAX);
    check_text(e->type, LIMIT_ERROR_CLASS);
    check_text(e->message, LIMIT_ERROR);
    check_text(e->stacktrace, LIMIT_DETAIL);
    check_text(e->worker, LIMIT_WORKER);
    check_text(e->worker_version, LIMIT_WORKER);
    *fails = !*fails; /* every report succeeds at its second attempt */
    return *fails ? ERR_DISK_FULL : OK;
}

/* Returns the number of exceptions. */
static uint64_t add_request(struct otlp_matcher *m, enum otlp_signal signal, struct span input) {
    const struct otlp_request request = {.signal = signal,
                                         .is_json = (input.p[0] & 1) != 0,
                                         .is_gzip = (input.p[0] & 2) != 0,
                                         .body = span_of(input.p + 1, input.n - 1),
                                         .bytes_max = 100000};
    bool fails = false;
    const struct otlp_sender sender = {.report = check_report, .ctx = &fails};
    struct otlp_export e;
    if (otlp_export_decode(&request, &e) != OK)
        assert(e.count == 0 && e.error[0] != '\0' && span_is_utf8(span_str(e.error)));
    uint64_t exceptions = 0;
    for (size_t i = 0; i < e.count; i++) {
        exceptions += e.records[i].exception != NULL;
        enum err result = otlp_matcher_add(m, &e.records[i], &sender, 0);
        if (result != OK)
            result = otlp_matcher_add(m, &e.records[i], &sender, 0);
        assert(result == OK && !fails);
    }
    otlp_export_release(&e);
    return exceptions;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    struct otlp_matcher m;
    otlp_matcher_init(&m, 0);
    uint64_t exceptions = add_request(&m, OTLP_LOGS, span_of(data, size));
    exceptions += add_request(&m, OTLP_TRACES, span_of(data, size));
    exceptions += add_request(&m, OTLP_LOGS, span_of(data, size));
    (void)otlp_matcher_expire(&m, TIME_NEVER);
    assert(m.spans.bytes == 0 && m.logs.bytes == 0);
    assert(exceptions ==
           m.reported + m.duplicates + m.without_id + m.without_span + m.logs.dropped);
    otlp_matcher_release(&m);
    return 0;
}
