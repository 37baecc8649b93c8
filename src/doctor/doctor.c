#include "doctor/doctor.h"

#include "base/number.h"
#include "doctor/durations.h"
#include "doctor/outage.h"
#include "doctor/push.h"
#include "doctor/slowdown.h"
#include "doctor/subscription.h"
#include "model/policy/rules.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define RETRIES_SENSIBLE 100
#define UNASKED_MOST_MS (10 * MINUTE_MS)
#define EXPIRY_SOON_MS DAY_MS
#define UNACKNOWLEDGED_MOST_MS (4 * HOUR_MS)
#define KEEP_DEAD_LEAST_MS DAY_MS
#define KEEP_DEAD_AT_ALL_MS MINUTE_MS
#define CLOCK_BEHIND_MOST_MS (5 * SECOND_MS)
#define CLUSTER_NODES_LEAST 3

/* Below so many of them a share says nothing. */
#define ATTEMPTS_LEAST 100
#define LETTERS_LEAST 10
#define LETTERS_LEAST_FOR_GROUPS 30

/* More than the longest finding: two names of LIMIT_QUEUE_NAME bytes quoted, two owners. */
#define TEXT_BYTES (16 * 1024)

static const char *const severity_names[SEVERITY_COUNT] = {"info", "warn", "critical"};

const char *severity_name(enum severity s) {
    assert((unsigned)s < SEVERITY_COUNT);
    return severity_names[s];
}

int severity_parse(struct span name) {
    for (int s = 0; s < SEVERITY_COUNT; s++) {
        if (span_equal_str(name, severity_names[s]))
            return s;
    }
    return -1;
}

/* -- telling --------------------------------------------------------------------------------- */

struct check {
    const struct doctor_queue *q; /* NULL: the server */
    doctor_found *found;
    void *ctx;
    struct buf fact, fix;
    bool is_advisory;
    struct span subject;
};

static void check_init(struct check *c, const struct doctor_queue *q, doctor_found *found,
                       void *ctx) {
    *c = (struct check){.q = q, .found = found, .ctx = ctx};
    buf_init(&c->fact, TEXT_BYTES);
    buf_init(&c->fix, TEXT_BYTES);
}

static void check_release(struct check *c) {
    buf_release(&c->fact);
    buf_release(&c->fix);
}

/* Says what stands in c->fact and c->fix. */
static void tell(struct check *c, const char *code, enum severity severity) {
    const struct finding f = {
        .code = code,
        .severity = severity,
        .queue = c->q != NULL ? c->q->name : span_of(NULL, 0),
        .fact = buf_span(&c->fact),
        .fix = buf_span(&c->fix),
        .is_advisory = c->is_advisory,
        .subject = c->subject,
    };
    c->found(c->ctx, &f);
    buf_clear(&c->fact);
    buf_clear(&c->fix);
    c->is_advisory = false;
    c->subject = (struct span){0};
}

static bool is_plain(uint8_t c) {
    return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
           strchr("._-/:+@%", c) != NULL;
}

/* A name as an argument of a shell. */
void doctor_put_argument(struct buf *out, struct span name) {
    bool is_bare = name.n > 0 && name.p[0] != '-';
    for (size_t i = 0; i < name.n; i++)
        is_bare &= name.p[i] != '\0' && is_plain(name.p[i]);
    if (is_bare) {
        buf_add_span(out, name);
        return;
    }
    buf_add_byte(out, '\'');
    for (size_t i = 0; i < name.n; i++) {
        if (name.p[i] == '\'')
            buf_add_str(out, "'\\''");
        else
            buf_add_byte(out, name.p[i]);
    }
    buf_add_byte(out, '\'');
}

static void put_text(struct buf *out, const char *before, struct span text, const char *after) {
    buf_add_str(out, before);
    buf_add_span(out, text);
    buf_add_str(out, after);
}

static void put_count(struct buf *out, uint64_t n, const char *thing) {
    buf_printf(out, "%s %s%s", number_grouped(n).text, thing, n == 1 ? "" : "s");
}

/* nixie COMMAND QUEUE, and what follows */
static void fix_command(struct check *c, const char *command, const char *after) {
    buf_printf(&c->fix, "nixie %s ", command);
    doctor_put_argument(&c->fix, c->q->name);
    buf_add_str(&c->fix, after);
}

/* -- of the policy --------------------------------------------------------------------------- */

static void put_origin(struct check *c, const char *setting) {
    if (c->q->sources != NULL)
        policy_describe_origin(c->q->sources, setting, &c->fact);
}

static void check_keeping(struct check *c) {
    int64_t keep_ms = c->q->policy->keep_dead_ms, horizon_ms = doctor_horizon_ms(c->q->policy);
    if (keep_ms == 0 || (keep_ms >= KEEP_DEAD_LEAST_MS && keep_ms >= horizon_ms))
        return;
    bool is_kept = keep_ms >= KEEP_DEAD_AT_ALL_MS;
    buf_add_str(&c->fact, "dead letters are discarded after ");
    doctor_put_time(&c->fact, keep_ms);
    if (!is_kept) {
        buf_add_str(&c->fact, ": failed messages are effectively lost");
    } else if (keep_ms < KEEP_DEAD_LEAST_MS) {
        buf_add_str(&c->fact, ": they can expire overnight, before they are reviewed");
    } else {
        buf_add_str(&c->fact, ", sooner than the ");
        doctor_put_span(&c->fact, horizon_ms);
        buf_add_str(&c->fact, " for which a message is retried");
    }
    buf_printf(&c->fix, "retention.dead_seconds: %snull to keep them",
               horizon_ms <= 14 * DAY_MS ? "1209600 (two weeks), or " : "");
    tell(c, is_kept ? "D02" : "D01", is_kept ? SEVERITY_WARN : SEVERITY_CRITICAL);
}

static void check_retries(struct check *c) {
    unsigned retries = c->q->policy->max_retries;
    const struct attempt_limit limit = attempt_limit_of(c->q->policy);
    if (retries > 1 && limit.count <= RETRIES_SENSIBLE)
        return;
    if (retries <= 1) {
        buf_add_str(&c->fact, "max_retries is 1: failed messages are never retried");
        buf_add_str(&c->fix,
                    "set max_retries: 5 with a backoff, and add rules for permanent errors");
    } else {
        buf_printf(&c->fact, "%s is %u: a message that cannot succeed is attempted %u times",
                   limit.name, limit.count, limit.count);
        buf_printf(&c->fix, "set %s: 20 with a longer backoff, and use protect for outages",
                   limit.name);
    }
    put_origin(c, limit.name);
    /* The highest limit is the usual way to ask for none. */
    tell(c, "D03", limit.count == LIMIT_POLICY_RETRIES ? SEVERITY_INFO : SEVERITY_WARN);
}

static bool survives_outage(const struct policy *p, bool is_immediate) {
    return p->breaker.is_on || (is_immediate ? attempt_limit_of(p).count > LIMIT_POLICY_RETRIES
                                             : doctor_horizon_ms(p) >= OUTAGE_MS);
}

static void check_delayed_retry(struct check *c, struct outage_retries retries) {
    const bool is_guarded =
        !outage_is_unnoticed(c->q) && (doctor_is_protected(c->q) || c->q->policy->breaker.is_on);
    if (is_guarded || retries.total_ms >= OUTAGE_MS)
        return;
    buf_add_str(&c->fact, "with the delayed retry, ");
    put_count(&c->fact, retries.attempts, "attempt");
    buf_add_str(&c->fact, retries.attempts == 1 ? " takes " : " take ");
    doctor_put_span(&c->fact, retries.total_ms);
    buf_add_str(&c->fact, ": a longer outage dead-letters healthy messages");
    if (retries.attempts > 1)
        buf_printf(&c->fix, "raise delayed-retry-min and any delayed-retry-max to %" PRIu64 ", or ",
                   ((uint64_t)OUTAGE_MS + retries.attempts - 2) / (retries.attempts - 1));
    outage_advise(c->q, &c->fix);
    c->is_advisory = doctor_is_protected(c->q) || survives_outage(c->q->policy, false);
    tell(c, "D04", SEVERITY_INFO);
}

static void check_outage(struct check *c) {
    struct outage_retries delayed;
    if (outage_delayed_retry(c->q, &delayed)) {
        check_delayed_retry(c, delayed);
        return;
    }
    const struct policy policy = outage_policy(c->q);
    const struct attempt_limit limit = attempt_limit_of(&policy);
    const bool is_immediate = doctor_redelivers_at_once(c->q);
    if (outage_is_unnoticed(c->q)) {
        buf_add_str(&c->fact,
                    "rejected and republished messages bypass max_retries and the circuit "
                    "breaker: an outage dead-letters healthy messages");
    } else if (doctor_is_protected(c->q) || survives_outage(&policy, is_immediate)) {
        return;
    } else if (is_immediate) {
        buf_printf(&c->fact,
                   "abandoned messages are redelivered at once, and MaxDeliveryCount is %u: an "
                   "outage can quickly dead-letter healthy messages",
                   limit.count);
    } else {
        put_count(&c->fact, limit.count, "attempt");
        put_origin(c, limit.name);
        buf_add_str(&c->fact, limit.count == 1 ? " takes " : " take ");
        doctor_put_span(&c->fact, doctor_horizon_ms(&policy));
        buf_add_str(
            &c->fact,
            ", and the queue is not protected: a longer outage dead-letters healthy messages");
    }
    outage_advise(c->q, &c->fix);
    c->is_advisory = doctor_is_protected(c->q) || survives_outage(c->q->policy, is_immediate);
    tell(c, "D04", SEVERITY_INFO);
}

/* What the engine says of a lease that ran out, and a failure that nobody wrote a rule for. */
static const struct {
    const char *error_class, *error, *words;
} endless_failures[] = {
    {"lease_expired", "the lease ran out before the message was settled",
     "a message that crashes its worker is redelivered forever"},
    {"\001", "\001", "a failure that matches no other rule is retried forever"},
};

/* A rule by which failures cost nothing, where nothing else ends the message. */
static void check_endless(struct check *c) {
    const struct policy *p = c->q->policy;
    if (c->q->texts->rules.n == 0 || p->deliveries_max > 0 || p->ttl_ms > 0 ||
        (c->q->sources != NULL && policy_ttl_is_capped(p, c->q->sources->effective)))
        return;
    struct rules *rules = rules_new(c->q->texts->rules);
    for (size_t i = 0; i < sizeof endless_failures / sizeof endless_failures[0]; i++) {
        struct rule rule;
        if (!rules_find(rules, span_str(endless_failures[i].error_class),
                        span_str(endless_failures[i].error), &rule) ||
            (rule.action != RULE_RELEASE && rule.action != RULE_PAUSE))
            continue;
        buf_printf(
            &c->fact,
            "rules[%zu] (%s) releases every failure without counting it, and there is no max_deliveries: %s",
            rule.number, rule_action_name(rule.action), endless_failures[i].words);
        buf_add_str(&c->fix, "set max_deliveries: 100, or restrict the rule to specific errors");
        tell(c, "D23", SEVERITY_WARN);
        break;
    }
    rules_free(rules);
}

static void check_target(struct check *c) {
    struct span target = c->q->texts->target;
    switch (c->q->target) {
    case TARGET_FINE:
        return;
    case TARGET_MISSING:
        put_text(&c->fact, "its dead_target ", target,
                 " does not exist: dead letters stay in this queue");
        buf_add_str(&c->fix, "echo '{}' | nixie queues ");
        doctor_put_argument(&c->fix, target);
        buf_add_str(&c->fix, " --put -");
        break;
    case TARGET_REFUSES:
        put_text(&c->fact, "its dead_target ", target,
                 " does not list it in allow_from: dead letters stay in this queue");
        put_text(&c->fix, "name ", c->q->name, " in allow_from of ");
        buf_add_span(&c->fix, target);
        break;
    case TARGET_MOVES_ON:
        put_text(&c->fact, "its dead_target ", target,
                 " has a dead_target of its own: dead letters can be forwarded again");
        put_text(&c->fix, "set dead_target: null in the policy of ", target, "");
        break;
    case TARGET_PAUSED:
        put_text(&c->fact, "its dead_target ", target, " is paused: dead letters accumulate there");
        buf_add_str(&c->fix, "nixie resume ");
        doctor_put_argument(&c->fix, target);
        tell(c, "D15", SEVERITY_WARN);
        return;
    }
    tell(c, "D07", SEVERITY_WARN);
}

static void check_care(struct check *c) {
    if (c->q->texts->owner.n > 0)
        return;
    if (c->q->texts->alerts.n == 0) {
        buf_add_str(&c->fact, "the queue has no alert and no owner");
        buf_add_str(&c->fix, "set owner: NAME and alerts: [{kind: unhealthy, url: ...}]");
        tell(c, "D11", SEVERITY_INFO);
    } else {
        buf_add_str(&c->fact, "the queue has alerts but no owner");
        buf_add_str(&c->fix, "set owner: NAME");
        tell(c, "D21", SEVERITY_INFO);
    }
}

static void check_sharer(struct check *c) {
    if (c->q->sharer.n == 0)
        return;
    put_text(&c->fact, "its dead letters and those of ", c->q->sharer, ", owned by ");
    buf_add_span(&c->fact, c->q->sharer_owner);
    put_text(&c->fact, ", all go to ", c->q->texts->target, "; it is owned by ");
    buf_add_span(&c->fact, c->q->texts->owner);
    buf_add_str(&c->fix, "use a separate dead_target for each owner");
    tell(c, "D22", SEVERITY_WARN);
}

/* -- of a running queue ---------------------------------------------------------------------- */

/* The number of the bucket that holds the attempt which 99 of 100 do not exceed. */
static int p99_bucket(const uint64_t *durations, uint64_t *ret_attempts) {
    uint64_t attempts = 0, passed = 0;
    for (int n = 0; n < DOCTOR_ATTEMPT_BUCKETS; n++)
        attempts += durations[n];
    *ret_attempts = attempts;
    for (int n = 0; n < DOCTOR_ATTEMPT_BUCKETS; n++) {
        passed += durations[n];
        if (passed >= attempts - attempts / 100)
            return n;
    }
    return DOCTOR_ATTEMPT_BUCKETS - 1;
}

static void check_lease(struct check *c, const struct doctor_state *s) {
    if (s->durations == NULL)
        return;
    uint64_t attempts;
    int bucket = p99_bucket(s->durations, &attempts);
    int64_t p99_ms = INT64_C(1) << bucket, lease_ms = c->q->policy->lease_ms;
    if (attempts < ATTEMPTS_LEAST || lease_ms >= p99_ms)
        return;
    buf_add_str(&c->fact, "the lease is ");
    doctor_put_time(&c->fact, lease_ms);
    buf_printf(&c->fact, ", and the slowest 1%% of %s attempts took more than ",
               number_grouped(attempts).text);
    doctor_put_time(&c->fact, p99_ms / 2);
    int64_t fit_s = (2 * p99_ms + SECOND_MS - 1) / SECOND_MS;
    buf_printf(&c->fix, "set lease_seconds: %" PRId64 ", or extend leases in the workers",
               fit_s < LIMIT_LEASE_SECONDS ? fit_s : LIMIT_LEASE_SECONDS);
    tell(c, "D05", s->are_redeliveries_rare ? SEVERITY_INFO : SEVERITY_WARN);
}

static void check_workers(struct check *c, const struct doctor_state *s) {
    int64_t unasked_ms = s->now - s->asked_at;
    if (s->ready == 0 || s->is_paused || s->is_asked || unasked_ms <= UNASKED_MOST_MS ||
        s->use == USE_DELAY || s->use == USE_LETTERS || s->holds_replies)
        return;
    put_count(&c->fact, s->ready, "message");
    if (s->use == USE_UNREAD) {
        buf_add_str(&c->fact,
                    " ready that came from other queues, but the queue has never had a worker");
        buf_add_str(
            &c->fix,
            "start its workers; no action is needed if the queue only stores expired messages");
        tell(c, "D24", SEVERITY_INFO);
        return;
    }
    buf_add_str(&c->fact, " ready, and no worker has asked for work for ");
    doctor_put_span(&c->fact, unasked_ms);
    fix_command(c, "work", " -- COMMAND");
    tell(c, "D06", SEVERITY_CRITICAL);
}

static void check_limit(struct check *c, const struct doctor_state *s) {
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

static void check_expiry(struct check *c, const struct doctor_state *s) {
    if (s->soonest_expiry == 0 || s->soonest_expiry - s->now >= EXPIRY_SOON_MS)
        return;
    int64_t left_ms = s->soonest_expiry > s->now ? s->soonest_expiry - s->now : 0;
    buf_add_str(&c->fact, "retention discards the next dead letter in ");
    doctor_put_span(&c->fact, left_ms);
    fix_command(c, "dead",
                " 'expires:<1d'; redrive or export them, or raise "
                "retention.dead_seconds (a longer time to live protects only later letters)");
    tell(c, "D09", SEVERITY_CRITICAL);
}

/* SQS clients cannot see these, and expect retention to have deleted them. */
static void check_expired(struct check *c, const struct doctor_state *s) {
    if (s->expired == 0 || c->q->policy->ttl_ms == 0 || c->q->policy->keep_dead_ms > 0)
        return;
    buf_add_str(&c->fact, "the queue keeps ");
    put_count(&c->fact, s->expired, "expired message");
    buf_add_str(&c->fact, " on disk as dead letters, with no time limit");
    fix_command(c, "dead",
                " reason:expired; redrive or discard them, or set retention.dead_seconds");
    tell(c, "D43", SEVERITY_WARN);
}

static void check_groups(struct check *c, const struct doctor_state *s) {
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
        buf_add_str(&c->fix, "include error_class when workers report a failure");
        tell(c, "D16", SEVERITY_INFO);
    }
    if (l->letters >= LETTERS_LEAST_FOR_GROUPS && l->groups > l->letters / 3) {
        buf_printf(&c->fact, "%s dead letters have %s causes, fewer than three per cause",
                   number_grouped(l->letters).text, number_grouped(l->groups).text);
        buf_add_str(&c->fix, "include a fingerprint when workers report a failure");
        tell(c, "D17", SEVERITY_INFO);
    }
}

static void check_versions(struct check *c, const struct doctor_letters *l) {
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

static void check_keys(struct check *c, const struct doctor_keys *k) {
    for (size_t i = 0; k != NULL && i < k->count && k->looked_at >= LETTERS_LEAST; i++) {
        struct span name = span_of(k->keys[i].name, k->keys[i].name_bytes);
        if (k->keys[i].letters * 2 <= k->looked_at)
            continue;
        buf_printf(&c->fact, "%s of the newest %s dead letters have the key ",
                   number_grouped(k->keys[i].letters).text, number_grouped(k->looked_at).text);
        buf_add_span(&c->fact, name);
        buf_add_str(
            &c->fix,
            "inspect the messages with this key; if their order matters, empty the queue and set order: park to block only this key");
        tell(c, "D13", SEVERITY_INFO);
    }
}

static void check_redrive(struct check *c, const struct doctor_redrive *r) {
    if (r->number == 0)
        return;
    buf_printf(&c->fact, "redrive %" PRIu32 " sends messages to ", r->number);
    put_text(&c->fact, "", r->to, r->is_missing ? ", which does not exist" : ", which is paused");
    if (r->is_missing) {
        buf_printf(&c->fix, "nixie jobs %" PRIu32 " --cancel", r->number);
    } else {
        buf_add_str(&c->fix, "nixie resume ");
        doctor_put_argument(&c->fix, r->to);
    }
    tell(c, "D15", SEVERITY_WARN);
}

/* Its timers wait until the clock is where it was. */
static void check_clock(struct check *c, const struct doctor_state *s) {
    int64_t ahead_ms = s->newest_at - s->now;
    if (ahead_ms <= CLOCK_BEHIND_MOST_MS)
        return;
    buf_add_str(&c->fact, "the queue's latest event is ");
    doctor_put_span(&c->fact, ahead_ms);
    buf_add_str(
        &c->fact,
        " ahead of the server's clock: retries, leases and retention are delayed by that amount");
    buf_add_str(&c->fix, "synchronize the system clock (NTP) and restart the server");
    tell(c, "D18", SEVERITY_WARN);
}

void doctor_check_queue(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    struct check c;
    check_init(&c, q, found, ctx);
    enum doctor_use use = q->state != NULL ? q->state->use : USE_WORK;
    bool is_temporary = q->state != NULL && q->state->is_temporary;
    check_keeping(&c);
    if ((use == USE_WORK || use == USE_UNREAD) && !is_temporary) {
        if (doctor_retries_forever(q)) {
            doctor_check_unlimited(q, found, ctx);
        } else {
            check_retries(&c);
            check_outage(&c);
        }
        check_endless(&c);
    }
    if (q->state != NULL) {
        check_lease(&c, q->state);
        check_workers(&c, q->state);
    }
    check_target(&c);
    if (q->state != NULL) {
        check_limit(&c, q->state);
        check_expiry(&c, q->state);
        if (!doctor_is_servicebus(q)) /* it keeps them only on request */
            check_expired(&c, q->state);
        check_groups(&c, q->state);
        check_versions(&c, &q->state->letters);
        check_keys(&c, q->state->keys);
        check_redrive(&c, &q->state->redrive);
        check_clock(&c, q->state);
    }
    if ((use != USE_DELAY && !is_temporary) || (q->state != NULL && q->state->letters.letters > 0))
        check_care(&c);
    doctor_check_slowdown(q, found, ctx);
    doctor_check_push(q, found, ctx);
    doctor_check_subscription(q, found, ctx);
    check_sharer(&c);
    check_release(&c);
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

/* -- the server ------------------------------------------------------------------------------ */

void doctor_check_server(const struct doctor_server *s, doctor_found *found, void *ctx) {
    struct check c;
    check_init(&c, NULL, found, ctx);
    if (s->is_disk_full) {
        buf_add_str(&c.fact, "the disk is full: new messages are refused");
        buf_add_str(
            &c.fix,
            "consume or discard messages, free disk space on the server, or raise data-max-bytes if it is set");
        tell(&c, "D12", SEVERITY_CRITICAL);
    }
    if (s->clock_behind_ms > CLOCK_BEHIND_MOST_MS) {
        buf_add_str(&c.fact, "the system's clock went back by ");
        doctor_put_span(&c.fact, s->clock_behind_ms);
        buf_add_str(&c.fact, ": server time runs 10% slower until the clock catches up");
        buf_add_str(&c.fix,
                    "keep the system clock synchronized (NTP); if it is right: nixie clock reset");
        tell(&c, "D18", SEVERITY_WARN);
    }
    if (s->is_open_to_all) {
        buf_add_str(
            &c.fact,
            "the server is reachable from other machines without a token: any client can read payloads, redrive and discard");
        buf_add_str(&c.fix, "nixie serve --token-file FILE, or --http 127.0.0.1:8072");
        tell(&c, "D19", SEVERITY_WARN);
    }
    if (s->audit_entries >= LIMIT_AUDIT / 10 * 9) {
        buf_printf(&c.fact,
                   "the audit log has %s of %s entries; at the limit, the oldest are deleted",
                   number_grouped(s->audit_entries).text, number_grouped(LIMIT_AUDIT).text);
        buf_add_str(&c.fix, "nixie audit --all -o ndjson > audit.ndjson");
        tell(&c, "D20", SEVERITY_INFO);
    }
    check_release(&c);
}

/* -- the cluster ----------------------------------------------------------------------------- */

static void check_node(struct check *c, const struct doctor_node *n, const char *leader_version) {
    if (n->is_away) {
        buf_printf(&c->fact, "node %s is unreachable: not seen for ", n->name);
        doctor_put_span(&c->fact, n->heard_ms_ago);
        buf_printf(&c->fix, "check the log of node %s and restart it", n->name);
        c->subject = span_str(n->name);
        tell(c, "D25", SEVERITY_WARN);
        return;
    }
    if (n->is_full && !n->leads) { /* else D12 says it */
        buf_printf(&c->fact, "the disk of node %s is full: it cannot take over", n->name);
        buf_printf(&c->fix, "free disk space on node %s", n->name);
        tell(c, "D26", SEVERITY_WARN);
    }
    if (leader_version != NULL && strverscmp(n->version, leader_version) < 0) {
        buf_printf(
            &c->fact,
            "standby %s runs version %s and the leader runs %s: the standby may not support all of the leader's records",
            n->name, n->version, leader_version);
        buf_printf(&c->fix, "upgrade node %s", n->name);
        tell(c, "D27", SEVERITY_WARN);
    }
}

void doctor_check_cluster(const struct doctor_node *nodes, size_t count, doctor_found *found,
                          void *ctx) {
    struct check c;
    const char *leader_version = NULL;
    check_init(&c, NULL, found, ctx);
    for (size_t i = 0; i < count; i++)
        leader_version = nodes[i].leads ? nodes[i].version : leader_version;
    for (size_t i = 0; i < count; i++)
        check_node(&c, &nodes[i], leader_version);
    if (count < CLUSTER_NODES_LEAST) {
        buf_printf(&c.fact, "the cluster has %zu of %d nodes: while one is upgraded, %s", count,
                   CLUSTER_NODES_LEAST,
                   count < 2 ? "the service is unavailable" : "failover is not possible");
        buf_add_str(&c.fix, "nixie serve --cluster URL --node NAME on another machine");
        tell(&c, "D28", SEVERITY_WARN);
    }
    check_release(&c);
}
