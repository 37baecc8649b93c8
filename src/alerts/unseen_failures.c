#include "alerts/unseen_failures.h"

#include "alerts/causes.h"
#include "alerts/digest.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "doctor/doctor.h"
#include "engine/unseen_failures.h"

bool unseen_failures_are_unannounced(const struct engine *e, struct span queue) {
    const struct unseen_failures u = engine_unseen_failures(e, queue);
    return unseen_failures_has_notice(u) && !u.is_announced;
}

static bool is_chat(const struct watch *w, const struct alert *a) {
    return a->kind == ALERT_UNHEALTHY && watch_tells_chat(w, (size_t)(a - w->alerts->items));
}

static void write_document(const struct notifier *n, struct buf *out) {
    const struct span queue = watch_name(n->watch);
    const struct unseen_failures_texts *texts =
        unseen_failures_texts(engine_unseen_failures(n->all.engine, queue).reason);
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    member_put_text(&w, "kind", span_str("unseen_failures"));
    member_put_text(&w, "queue", queue);
    alert_put_link(&w, n->watch->desk_url, "queue", queue);
    alert_put_time(&w, "at", n->now);
    member_put_text(&w, "reason", span_str(texts->name));
    buf_add_span(&text, queue);
    buf_printf(&text, ": %s", texts->summary);
    member_put_text(&w, "summary", buf_span(&text));
    buf_clear(&text);
    doctor_put_dismissible_fix(&text, texts->fix, queue);
    member_put_text(&w, "fix", buf_span(&text));
    member_put_number(&w, "causes_total", 0);
    json_name(&w, "causes");
    json_put_raw(&w, span_str("[]"));
    json_end(&w, '}');
    buf_release(&text);
}

void unseen_failures_announce(struct notifier *n) {
    const struct watch *w = n->watch;
    struct engine *e = n->all.engine;
    const struct alert *a = w->alerts->items, *end = a + w->alerts->count;
    while (a < end && !is_chat(w, a))
        a++;
    if (a == end || notifier_is_snoozed(n) || !unseen_failures_are_unannounced(e, watch_name(w)))
        return;
    /* The mark comes first. If it could not be stored afterwards, each pass would repeat the message. */
    if (engine_set_unseen_announced(e, watch_name(w), true) != OK)
        return;
    const struct alert_route route = {.is_notice = true};
    struct buf body = {.max = ALERT_BODY_MAX};
    bool is_stored = false;
    write_document(n, &body);
    for (; a < end; a++) {
        if (is_chat(w, a))
            is_stored |= alerts_post_put(n->all.post, n->now, watch_name(w), a, &route,
                                         buf_span(&body), NULL) == OK;
    }
    buf_release(&body);
    if (!is_stored && engine_set_unseen_announced(e, watch_name(w), false) != OK)
        log_warn("cannot tell the chat of unseen failures: %s", err_text(ERR_DISK_FULL));
}
