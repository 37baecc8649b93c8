/* A reply can vanish without a reset, and waiting for --timeout would delay its messages. Giving up earlier would harm a server that is
 * only slow. So an overdue claim stays open until a reclaim on another connection has been answered. */
#include "cli/work/work.h"

#include "base/clock.h"

#include <assert.h>
#include <sys/param.h>

enum { PROBE_TIMEOUT_MS = 3000, PROBE_PAUSE_MS = 1000 };

static int64_t overdue_at_ms(const struct talk *x) {
    return x->is_busy ? x->overdue_at_ms : TIME_NEVER;
}

int64_t work_probe_due_ms(const struct work *w) {
    return w->probed != NULL ? TIME_NEVER : MIN(overdue_at_ms(&w->poll), overdue_at_ms(&w->settle));
}

void work_probe_start(struct work *w, int64_t now_ms) {
    if (now_ms < work_probe_due_ms(w))
        return;
    w->probed = overdue_at_ms(&w->poll) < overdue_at_ms(&w->settle) ? &w->poll : &w->settle;
    struct remote *r = &w->probe;
    remote_begin_queue(r, w->queue);
    buf_add_str(&r->path, "/settle");
    remote_header(r, "Nixie-Process: ", w->process_id);
    remote_header(r, "Nixie-Reclaim: ", w->probed->claim_id);
    buf_add_str(&r->body, "{\"items\":[]}");
    remote_prepare(r, "POST", 0);
    (void)curl_easy_setopt(r->easy, CURLOPT_TIMEOUT_MS, (long)PROBE_TIMEOUT_MS);
    (void)curl_easy_setopt(r->easy, CURLOPT_FRESH_CONNECT, 1L);
    (void)curl_easy_setopt(r->easy, CURLOPT_FORBID_REUSE, 1L);
    const CURLMcode added = curl_multi_add_handle(w->multi, r->easy);
    assert(added == CURLM_OK);
}

void work_probe_cancel(struct work *w) {
    (void)curl_multi_remove_handle(w->multi, w->probe.easy);
    w->probed = NULL;
}

struct talk *work_probe_complete(struct work *w, CURLcode result, int64_t now_ms) {
    struct talk *x = w->probed;
    work_probe_cancel(w);
    remote_complete(&w->probe, result);
    (void)remote_refresh_token(&w->probe);
    x->overdue_at_ms = now_ms + PROBE_PAUSE_MS;
    return json_get(w->probe.reply, "reclaimed") != NULL ? x : NULL;
}
