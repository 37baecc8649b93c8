#include "alerts/queue_test.h"

#include "alerts/call.h"
#include "alerts/formats.h"
#include "base/mem.h"
#include "outbound/webhook_client.h"

#include <assert.h>
#include <stdlib.h>

struct test {
    struct webhook_call call; /* first */
    struct alerts_post *post;
    struct alert alert;
    struct alert_event event;
    alerts_tested *done;
    void *ctx;
};

static void on_test_done(struct webhook_call *call) {
    struct test *t = (struct test *)call;
    const bool has_failed = alert_call_error_class(call)[0] != '\0';
    if (!has_failed && t->alert.format == ALERT_PAGERDUTY && !t->event.resolves) {
        webhook_call_release(call);
        t->event.resolves = true;
        bool is_added = alerts_post_add_call(t->post, call, on_test_done, &t->event, 0);
        assert(is_added); /* the URL is the same */
        return;
    }
    alert_call_finish(call, t->done, t->ctx);
    free(t);
}

bool queue_test_start(struct alerts_post *p, const struct alert *alert, uint64_t incident,
                      struct span body, alerts_tested *done, void *ctx) {
    struct test *t = mem_alloc(sizeof *t);
    *t = (struct test){.post = p, .alert = *alert, .done = done, .ctx = ctx};
    t->event = (struct alert_event){.alert = &t->alert, .document = body, .incident = incident};
    if (!alerts_post_add_call(p, &t->call, on_test_done, &t->event, 0)) {
        free(t);
        return false;
    }
    t->event.document = span_of(NULL, 0);
    webhook_client_flush(alerts_post_client(p));
    return true;
}
