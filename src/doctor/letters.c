/* The doctor's checks of a queue's dead letters: their causes, versions, keys and redrives. */
#include "base/number.h"
#include "doctor/check.h"
#include "doctor/durations.h"
#include "doctor/subscription.h"

#include <string.h>

#define UNACKNOWLEDGED_MOST_MS (4 * HOUR_MS)

/* Below so many of them a share says nothing. */
#define LETTERS_LEAST 10
#define LETTERS_LEAST_FOR_GROUPS 30

void doctor_check_limit(struct check *c, const struct doctor_state *s) {
    if (s->at_limit == 0)
        return;
    unsigned limit = c->q->policy->redrive_limit;
    buf_add_str(&c->fact, s->at_limit_is_all ? "" : "at least ");
    put_count(&c->fact, s->at_limit, "letter");
    buf_printf(&c->fact, " failed again and reached the redrive_limit of %u", limit);
    fix_command(c, "dead", "");
    buf_printf(&c->fix, " 'redrives:>=%u'; then edit or discard them", limit);
    tell(c, "D08", SEVERITY_WARN);
}

void doctor_check_groups(struct check *c, const struct doctor_state *s) {
    const struct doctor_letters *l = &s->letters;
    if (l->waiting_groups > 0) {
        buf_add_str(&c->fact, "open and not acknowledged: ");
        put_count(&c->fact, l->waiting_groups, "cause");
        buf_add_str(&c->fact, " with ");
        put_count(&c->fact, l->waiting_letters, "letter");
        buf_add_str(&c->fact, ", the longest for ");
        doctor_put_span(&c->fact, s->now - l->waiting_since);
        fix_command(c, "groups", " state:open; then nixie group KEY --ack");
        tell(c, "D10", SEVERITY_WARN);
    }
    if (l->fallible >= LETTERS_LEAST && l->unnamed > l->fallible / 2 &&
        !doctor_is_servicebus(c->q)) {
        buf_printf(&c->fact, "%s of %s dead letters reported by workers have no error class",
                   number_grouped(l->unnamed).text, number_grouped(l->fallible).text);
        buf_add_str(&c->fix, "include error_class when workers report a failure over HTTP; "
                             "AMQP, SQS and Pub/Sub cannot carry it, so add a hook to their "
                             "consumers (docs/workers/hooks.md)");
        tell(c, "D16", SEVERITY_INFO);
    }
    if (l->letters >= LETTERS_LEAST_FOR_GROUPS && l->groups > l->letters / 3) {
        buf_printf(&c->fact, "%s dead letters have %s causes, fewer than three per cause",
                   number_grouped(l->letters).text, number_grouped(l->groups).text);
        buf_add_str(&c->fix, "include a fingerprint when workers report a failure");
        tell(c, "D17", SEVERITY_INFO);
    }
}

void doctor_check_versions(struct check *c, const struct doctor_letters *l) {
    for (size_t i = 0; i < l->version_count && l->letters >= LETTERS_LEAST; i++) {
        struct span name = span_of(l->versions[i].name, l->versions[i].name_bytes);
        uint64_t of = l->versions[i].letters;
        if (of * 10 <= l->letters * 9 || l->versions[i].has_all_successes)
            continue;
        buf_printf(&c->fact, "%s of %s dead letters come from workers of version ",
                   number_grouped(of).text, number_grouped(l->letters).text);
        buf_add_span(&c->fact, name);
        put_text(&c->fix, "replace version ", name, ", then ");
        fix_command(c, "redrive", " --all --sample 10");
        tell(c, "D14", SEVERITY_INFO);
    }
}

void doctor_check_keys(struct check *c, const struct doctor_keys *k) {
    for (size_t i = 0; k != NULL && i < k->count && k->looked_at >= LETTERS_LEAST; i++) {
        struct span name = span_of(k->keys[i].name, k->keys[i].name_bytes);
        if (k->keys[i].letters * 2 <= k->looked_at)
            continue;
        buf_printf(&c->fact, "%s of the newest %s dead letters have the key ",
                   number_grouped(k->keys[i].letters).text, number_grouped(k->looked_at).text);
        buf_add_span(&c->fact, name);
        fix_command(c, "dead",
                    "; fix what the letters with this key have in common, then redrive them");
        tell(c, "D13", SEVERITY_INFO);
    }
}

/* -- groups ---------------------------------------------------------------------------------- */

/* A worker said what went wrong, or could have. */
static bool is_fallible(enum reason r) {
    return r == REASON_MAX_RETRIES || r == REASON_PERMANENT || r == REASON_REJECTED;
}

void doctor_add_group(struct doctor_letters *l, const struct doctor_group *g, int64_t now) {
    if (g->letters == 0)
        return;
    l->groups++;
    l->letters += g->letters;
    if (is_fallible(g->reason)) {
        l->fallible += g->letters;
        l->unnamed += g->has_error_class ? 0 : g->letters;
    }
    int64_t since = g->state_at > g->first_seen ? g->state_at : g->first_seen;
    if (g->state != GROUP_OPEN || now - since <= UNACKNOWLEDGED_MOST_MS)
        return;
    if (l->waiting_groups == 0 || since < l->waiting_since)
        l->waiting_since = since;
    l->waiting_groups++;
    l->waiting_letters += g->letters;
}

void doctor_add_version(struct doctor_letters *l, struct span version, uint64_t letters) {
    if (version.n == 0 || version.n > sizeof l->versions[0].name)
        return;
    size_t i = 0;
    while (i < l->version_count &&
           !span_equal(version, span_of(l->versions[i].name, l->versions[i].name_bytes)))
        i++;
    if (i == DOCTOR_VERSIONS)
        return;
    if (i == l->version_count) {
        memcpy(l->versions[i].name, version.p, version.n);
        l->versions[i].name_bytes = version.n;
        l->versions[i].letters = 0;
        l->version_count++;
    }
    l->versions[i].letters += letters;
}

/* -- keys ------------------------------------------------------------------------------------ */

void doctor_add_key(struct doctor_keys *k, struct span key) {
    if (k->looked_at == DOCTOR_KEYS || key.n > sizeof k->keys[0].name)
        return;
    k->looked_at++;
    size_t i = 0;
    while (i < k->count && !span_equal(key, span_of(k->keys[i].name, k->keys[i].name_bytes)))
        i++;
    if (key.n == 0)
        return;
    if (i == k->count) {
        memcpy(k->keys[i].name, key.p, key.n);
        k->keys[i].name_bytes = key.n;
        k->keys[i].letters = 0;
        k->count++;
    }
    k->keys[i].letters++;
}
