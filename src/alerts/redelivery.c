#include "alerts/redelivery.h"

#include "alerts/kinds.h"
#include "alerts/order.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/prefetch.h"

enum { STEP_MESSAGES = 64, PASS_INTERVAL_MS = 60 * 1000 };
/* Covers a weekend. An older report would confuse more than it helps. */
#define AGE_MAX_MS (3 * 24 * 3600 * 1000)

static bool must_replay(struct engine *e, const struct alerts_post *post, uint64_t id,
                        int64_t now) {
    struct message_view m;
    if (engine_message(e, span_str(ALERTS_QUEUE), id, &m) != OK ||
        now - m.died_at < ALERT_RAISE_AGAIN_MS || now - m.created_at > AGE_MAX_MS)
        return false;
    struct json *headers = json_parse_stored(m.headers);
    const int kind = alert_kind_parse(member_text(headers, "kind"));
    const bool is_final = span_equal_str(member_text(headers, "action"), "resolve") ||
                          json_get(headers, "notice") != NULL ||
                          alert_position_of(id, m.headers, m.payload).is_recovery;
    const bool is_wanted =
        kind >= 0 && (is_final || notification_kind_of((enum alert_kind)kind, false)->is_event) &&
        alerts_post_has_receiver(post, headers);
    json_free(headers);
    return is_wanted;
}

void redelivery_step(struct redelivery *r, struct engine *e, const struct alerts_post *post,
                     int64_t now) {
    if (now >= r->finished_at && now - r->finished_at < PASS_INTERVAL_MS)
        return;
    uint64_t ids[STEP_MESSAGES];
    size_t count = 0;
    const struct list list = {.state = STATE_DEAD, .after = r->after, .limit = STEP_MESSAGES};
    engine_list(e, span_str(ALERTS_QUEUE), &list, ids, &count);
    if (count > 0 && !engine_prefetch(e, ids, count, PREFETCH_VIEW))
        return;
    const struct act act = {.actor = span_str("nixie"),
                            .reason = span_str("the alert has not been delivered")};
    for (size_t i = 0; i < count; i++) {
        r->after = ids[i];
        if (!must_replay(e, post, ids[i], now))
            continue;
        const enum err err =
            engine_replay(e, now, span_str(ALERTS_QUEUE), ids[i], true, false, &act);
        if (err != OK && err != ERR_UNCACHED)
            log_warn("cannot raise an alert again: %s", err_text(err));
    }
    if (count < STEP_MESSAGES)
        *r = (struct redelivery){.finished_at = now};
}
