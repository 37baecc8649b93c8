#include "engine/inspect/letter_facts.h"

#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "model/metadata/told.h"
#include "model/stacktrace/trace.h"

struct failure_facts facts_of_failure(const struct engine *e, const struct slot *s,
                                      const struct record_event *ev, enum reason reason) {
    return (struct failure_facts){
        .queue = letter_owner(e, s),
        .reason = reason,
        .fingerprint = ev->fingerprint,
        .error_class = ev->error_class,
        .error = ev->error,
        .detail = ev->detail,
    };
}

struct failure_facts facts_without_placeholder(struct failure_facts facts) {
    if (facts.reason == REASON_REJECTED && span_equal_str(facts.error, "rejected"))
        facts.error.n = 0;
    return facts;
}

struct failure_facts facts_with_stored_reason(const struct engine *e, const struct slot *s,
                                              struct failure_facts facts) {
    facts.reason = (enum reason)slot_extra(&e->st, s)->reason;
    return facts_without_placeholder(facts);
}

static struct span keep_fact(struct engine *e, struct span text, size_t most) {
    text = span_cut_utf8(text, most);
    size_t at = e->facts.n;
    buf_add_span(&e->facts, text);
    return span_of(e->facts.p + at, text.n);
}

void read_header_failure(struct engine *e, const struct slot *s, struct record_event *ret) {
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    m.headers = message_headers(e, &m);
    if (!told_may_hold(m.headers))
        return;
    struct json_error error;
    struct json *headers = json_parse(m.headers, &error);
    const struct told_failure told = told_read(headers);
    buf_clear(&e->facts);
    (void)buf_reserve(&e->facts, LIMIT_ERROR_CLASS + LIMIT_ERROR + LIMIT_DETAIL); /* stays put */
    ret->error_class = keep_fact(e, told.error_class, LIMIT_ERROR_CLASS);
    ret->error = keep_fact(e, told.error, LIMIT_ERROR);
    struct buf shortened = {.max = LIMIT_DETAIL};
    ret->detail = keep_fact(e, trace_fit(told.detail, LIMIT_DETAIL, &shortened), LIMIT_DETAIL);
    buf_release(&shortened);
    json_free(headers);
}

struct record_event read_last_failure(struct engine *e, const struct slot *s) {
    struct record_event failure = {0};
    uint64_t error = slot_extra(&e->st, s)->error;
    size_t bytes;
    if (error)
        read_event(e, error, &e->cause, &failure, &bytes);
    else
        read_header_failure(e, s, &failure);
    return failure;
}

struct failure_facts letter_facts(struct engine *e, const struct slot *s,
                                  struct record_event *ret_failure) {
    *ret_failure = read_last_failure(e, s);
    return facts_with_stored_reason(e, s, facts_of_failure(e, s, ret_failure, REASON_NONE));
}
