#include "alerts/reachability.h"

#include "alerts/state.h"
#include "base/json_member.h"
#include "outbound/url.h"

#include <stdio.h>
#include <sys/param.h>

/* Longer than a restart of the receiver, and much shorter than the retries of an alert. */
#define CONFIRM_MS (10 * 60 * 1000)
/* Until a failure is that old, a restart loses at most this much of its duration. */
#define STORE_INTERVAL_MS (60 * 1000)
/* A dead alert that still matters is raised again within this time. */
#define FORGET_MS (3 * 3600 * 1000)

struct failing_receiver failing_receiver_of(const struct alert *alert, struct span queue) {
    struct failing_receiver receiver = {.id = alert_receiver_id(alert),
                                        .format = alert_format_name(alert->format)};
    struct url_origin origin;
    if (url_origin_parse(alert->url, &origin))
        snprintf(receiver.host, sizeof receiver.host, "%s", origin.host);
    snprintf(receiver.queue, sizeof receiver.queue, "%.*s", (int)queue.n,
             queue.n > 0 ? (const char *)queue.p : "");
    return receiver;
}

/* `count` if it is not listed. */
static size_t find(const struct reachability *r, uint64_t receiver) {
    size_t i = 0;
    while (i < r->count && r->items[i].id != receiver)
        i++;
    return i;
}

static void forget(struct reachability *r, size_t i) {
    r->items[i] = r->items[--r->count];
    r->is_changed = true;
}

void reachability_note_failure(struct reachability *r, const struct failing_receiver *receiver,
                               const char *error_class, bool is_final, int64_t now) {
    const size_t i = find(r, receiver->id);
    if (i == FAILING_RECEIVERS_MAX)
        return;
    struct failing_receiver next = *receiver;
    next.since = i < r->count ? MIN(r->items[i].since, now) : now;
    next.failed_at = now;
    next.is_confirmed =
        is_final || now - next.since >= CONFIRM_MS || (i < r->count && r->items[i].is_confirmed);
    snprintf(next.error_class, sizeof next.error_class, "%s", error_class);
    r->items[i] = next;
    r->is_changed |= i == r->count;
    r->count = MAX(r->count, i + 1);
}

void reachability_note_success(struct reachability *r, uint64_t receiver) {
    const size_t i = find(r, receiver);
    if (i < r->count)
        forget(r, i);
}

bool reachability_is_failing(const struct reachability *r, uint64_t receiver) {
    return find(r, receiver) < r->count;
}

void reachability_restore(struct reachability *r, uint64_t receiver, int64_t since) {
    if (!reachability_is_failing(r, receiver) && r->count < FAILING_RECEIVERS_MAX)
        r->items[r->count++] = (struct failing_receiver){.id = receiver, .since = since};
}

void reachability_write(struct reachability *r, int64_t now, struct json_writer *w) {
    r->stored_at = now;
    json_begin(w, '{');
    member_put_number(w, "at", (uint64_t)now);
    json_name(w, "items");
    json_begin(w, '[');
    for (size_t i = 0; i < r->count; i++) {
        json_begin(w, '{');
        alert_id_put(w, "receiver", r->items[i].id);
        member_put_number(w, "since", (uint64_t)r->items[i].since);
        json_end(w, '}');
    }
    json_end(w, ']');
    json_end(w, '}');
}

void reachability_read(struct reachability *r, const struct json *stored) {
    const struct json *items = member_array(stored, "items");
    r->stored_at = member_integer(stored, "at", 0);
    for (size_t i = 0; i < json_count(items); i++) {
        const struct json *item = json_at(items, i);
        reachability_restore(r, alert_id_get(item, "receiver"), member_integer(item, "since", 0));
    }
}

void reachability_advance(struct reachability *r, int64_t now) {
    for (struct failing_receiver *x = r->items; x < r->items + r->count; x++) {
        const bool is_first_check = x->failed_at == 0; /* of a restored receiver */
        if (is_first_check || x->failed_at > now)
            x->failed_at = now;
        if (r->stored_at == 0 || r->stored_at - x->since >= CONFIRM_MS)
            continue;
        if (is_first_check)
            x->since += now - r->stored_at; /* the downtime */
        r->is_changed |= now - r->stored_at >= STORE_INTERVAL_MS;
    }
}

void reachability_prune(struct reachability *r,
                        bool (*exists)(void *ctx, struct span queue, uint64_t receiver), void *ctx,
                        int64_t now) {
    for (size_t i = r->count; i-- > 0;) {
        const struct failing_receiver *x = &r->items[i];
        const bool is_restored = x->format == NULL;
        const bool is_expired =
            now - x->failed_at >= FORGET_MS && !exists(ctx, span_str(""), x->id);
        if (is_expired || (!is_restored && !exists(ctx, span_str(x->queue), x->id)))
            forget(r, i);
    }
}
