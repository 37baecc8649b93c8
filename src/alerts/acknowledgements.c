#include "alerts/acknowledgements.h"

#include "alerts/causes.h"

#define SEARCH_INTERVAL_MS 60000 /* a search visits all causes of the queue */

struct search {
    const struct notifier *notifier;
    int64_t since;
    struct buf keys;
};

static void add_if_ended(void *ctx, const struct group_view *g) {
    struct search *s = ctx;
    if (g->acknowledged_until > s->since && g->acknowledged_until <= s->notifier->now &&
        !g->rules->is_muted && !group_has_other_owner(s->notifier->all.engine, g))
        buf_add(&s->keys, &g->key, sizeof g->key);
}

static bool post(const struct notifier *n, const struct alert *alert, uint64_t key) {
    struct engine *e = n->all.engine;
    const struct span queue = watch_name(n->watch);
    struct buf summary = {.max = SIZE_MAX}, body = {.max = ALERT_BODY_MAX};
    char name[GROUP_KEY_SIZE];
    group_key_write(key, name);
    alert_add_top_error(&(struct causes){.engine = e,
                                         .top_key = key,
                                         .top_title = engine_cause_title(e, key),
                                         .quotes_values = alert->quotes_values},
                        &summary);
    buf_add_span(&summary, queue);
    buf_printf(&summary, ": the acknowledgement of the cause %s has ended", name);
    watch_write_notice("acknowledgement_ended", queue, buf_span(&summary), n->watch->desk_url,
                       n->now, &body);
    const enum err err =
        alerts_post_put(n->all.post, n->now, queue, alert, &(struct alert_route){.is_notice = true},
                        buf_span(&body), NULL);
    buf_release(&body);
    buf_release(&summary);
    return err == OK;
}

void acknowledgements_announce(struct notifier *n, size_t i) {
    struct watch *w = n->watch;
    if (w->alerts->items[i].kind != ALERT_UNHEALTHY || !watch_tells_chat(w, i) ||
        notifier_is_snoozed(n) || (uint64_t)(n->now - w->told[i].searched_at) < SEARCH_INTERVAL_MS)
        return;
    w->told[i].searched_at = n->now;
    struct search s = {.notifier = n, .since = w->state.cursors[i].since, .keys.max = SIZE_MAX};
    const struct group_query query = {
        .queue = watch_name(w), .with_empty = true, .limit = SIZE_MAX};
    uint64_t ignored;
    engine_groups(n->all.engine, n->now, &query, add_if_ended, &s, &ignored);
    const uint64_t *keys = (const void *)s.keys.p;
    for (size_t k = 0; k < s.keys.n / sizeof *keys && post(n, &w->alerts->items[i], keys[k]); k++) {
        w->state.cursors[i].since = n->now;
        w->state.is_changed = true;
    }
    buf_release(&s.keys);
}
