/* nixie plan: what limits mean, in numbers (model/policy/plan.h). */
#include "model/policy/plan.h"

#include "base/json_member.h"
#include "base/value_example.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "model/policy/policy_report.h"
#include "model/policy/push_policy.h"
#include "model/policy/rules.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define RATE_MAX 1e9
#define YEAR_MS INT64_C(31536000000)
#define FACTOR_MAX 100
#define REQUEUES_MAX 1000000

/* -- what is given --------------------------------------------------------------------------- */

/* Digits with at most one point between them; what follows them is in *ret_end. */
static bool parse_number(const char *text, double *ret, const char **ret_end) {
    size_t whole = strspn(text, "0123456789"), part = 0;
    const char *end = text + whole;
    if (whole > 0 && *end == '.') {
        part = strspn(end + 1, "0123456789");
        end += 1 + part;
    }
    if (whole == 0 || end[-1] == '.' || whole + part > 18)
        return false;
    *ret = strtod(text, NULL);
    *ret_end = end;
    return true;
}

/* "2000" or "2000/s" */
static bool parse_rate(const char *text, double *ret) {
    const char *end;
    return parse_number(text, ret, &end) && (*end == '\0' || strcmp(end, "/s") == 0) &&
           *ret <= RATE_MAX;
}

/* "0.01", "1%" or "1/100000" */
static bool parse_share(const char *text, double *ret) {
    const char *end;
    double of = 1;
    if (!parse_number(text, ret, &end))
        return false;
    if (strcmp(end, "%") == 0)
        of = 100;
    else if (*end == '/' ? !parse_number(end + 1, &of, &end) || *end != '\0' || of <= 0
                         : *end != '\0')
        return false;
    *ret /= of;
    return *ret <= 1;
}

static bool parse_factor(const char *text, uint32_t *ret_milli) {
    const char *end;
    double factor;
    if (!parse_number(text, &factor, &end) || *end != '\0' || factor < 1 || factor > FACTOR_MAX)
        return false;
    *ret_milli = (uint32_t)lround(factor * 1000);
    return true;
}

/* One part of "KIND:part,part,..." after another. */
static bool parse_part(struct backoff *b, const char *part, unsigned number) {
    int64_t ms;
    if (b->kind == BACKOFF_EXPONENTIAL && number == 1)
        return parse_factor(part, &b->factor_milli);
    if (text_milliseconds(part, 0, YEAR_MS, &ms) != OK)
        return false;
    switch (b->kind) {
    case BACKOFF_FIXED:
        b->base_ms = ms;
        return number == 0;
    case BACKOFF_EXPONENTIAL:
        *(number == 0 ? &b->base_ms : &b->cap_ms) = ms;
        return number < 3;
    case BACKOFF_LIST:
        if (number == LIMIT_BACKOFF_LIST || ms % 1000 != 0)
            return false;
        b->list_seconds[number] = (uint32_t)(ms / 1000);
        b->list_count = number + 1;
        return true;
    }
    return false;
}

/* "fixed:60s", "exp:1s,2,1h" or "list:30,60,120" */
static bool parse_backoff(const char *text, struct backoff *ret) {
    static const struct {
        const char *start;
        enum backoff_kind kind;
    } kinds[] = {{"fixed:", BACKOFF_FIXED}, {"exp:", BACKOFF_EXPONENTIAL}, {"list:", BACKOFF_LIST}};
    *ret = policy_default().backoff;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        size_t n = strlen(kinds[i].start);
        if (strncmp(text, kinds[i].start, n) != 0)
            continue;
        ret->kind = kinds[i].kind;
        const char *at = text + n;
        for (unsigned number = 0;; number++) {
            char part[32];
            size_t bytes = strcspn(at, ",");
            snprintf(part, sizeof part, "%.*s", (int)bytes, at);
            if (bytes >= sizeof part || !parse_part(ret, part, number))
                return false;
            if (at[bytes] == '\0')
                return true;
            at += bytes + 1;
        }
    }
    return false;
}

/* The options as they were given; NULL or OPTION_NOT_GIVEN when not. */
struct given {
    const char *rate, *outage, *backoff, *poison, *handler, *transient, *queue, *outage_share;
    int64_t attempts, lease_s, suspension_s;
    bool protects;
};

struct plan {
    struct plan_inputs in;
    double outage_share;
    bool has_policy; /* more than attempts and a backoff is known */
    bool may_open_breaker;
    bool drops_over_length; /* a length limit removes messages without a dead letter */
};

static int wrong(const struct cli *cli, const char *option, const char *value, const char *wanted,
                 const char *example) {
    return cli_usage_error(cli, "--%s %s: must be %s, such as %s", option, value, wanted, example);
}

static int read_share(const struct cli *cli, const char *option, const char *value, double *ret) {
    if (value == NULL || parse_share(value, ret))
        return -1;
    return wrong(cli, option, value, "a share from 0 to 1",
                 value_example(VALUE_SHARE, span_str(value), 0, 1).text);
}

static int read_time(const struct cli *cli, const char *option, const char *value, double *ret_s) {
    int64_t ms;
    if (value == NULL)
        return -1;
    if (text_milliseconds(value, 0, YEAR_MS, &ms) != OK)
        return wrong(
            cli, option, value, "a time of at most 365d",
            value_example(VALUE_FRACTIONAL_TIME, span_str(value), 0, YEAR_MS / 1000.0).text);
    *ret_s = (double)ms / 1000;
    return -1;
}

/* -1, or CLI_USAGE and said. */
static int read_given(const struct cli *cli, const struct given *g, struct plan *plan) {
    struct plan_inputs *in = &plan->in;
    if (g->outage_share != NULL &&
        (!parse_share(g->outage_share, &plan->outage_share) || plan->outage_share < 0.001))
        return wrong(cli, "outage-share", g->outage_share, "a share from 0.001 to 1",
                     value_example(VALUE_SHARE, span_str(g->outage_share), 0.001, 1).text);
    if (g->rate != NULL && !parse_rate(g->rate, &in->rate))
        return wrong(cli, "rate", g->rate, "messages per second",
                     value_example(VALUE_PER_SECOND, span_str(g->rate), 0, RATE_MAX).text);
    int code = read_time(cli, "outage", g->outage, &in->outage_s);
    if (code < 0)
        code = read_time(cli, "handler", g->handler, &in->handler_s);
    if (code < 0)
        code = read_share(cli, "poison", g->poison, &in->poison);
    if (code < 0)
        code = read_share(cli, "transient", g->transient, &in->transient);
    if (code >= 0)
        return code;
    if (g->backoff != NULL && !parse_backoff(g->backoff, &in->backoff))
        return wrong(cli, "backoff", g->backoff,
                     "fixed:TIME, exp:BASE,FACTOR,CAP or list:TIME,TIME,...", "exp:1s,2,1h");
    in->has_backoff = g->backoff != NULL;
    in->protects = g->protects || g->outage_share != NULL || g->suspension_s != OPTION_NOT_GIVEN;
    plan->has_policy = in->protects || g->queue != NULL;
    if (g->suspension_s != OPTION_NOT_GIVEN)
        in->suspension_ms = g->suspension_s * 1000;
    if (g->attempts != OPTION_NOT_GIVEN)
        in->attempts = (unsigned)g->attempts;
    if (g->lease_s != OPTION_NOT_GIVEN)
        in->lease_s = (double)g->lease_s;
    return -1;
}

/* -- a queue's policy ------------------------------------------------------------------------ */

static void note_policy(const struct cli *cli, const char *queue, const struct policy *p) {
    struct buf text;
    struct json_writer w;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    backoff_to_json(&p->backoff, &w);
    cli_note(cli, "%s: %u attempts, a lease of %" PRId64 " s, backoff %.*s", queue,
             (unsigned)p->max_retries, p->lease_ms / 1000, (int)text.n, (const char *)text.p);
    buf_release(&text);
}

/* `policy` is the document from which `p` was parsed. */
static void read_protection(const struct given *g, const struct json *policy,
                            const struct policy *p, struct plan *plan) {
    if (g->suspension_s == OPTION_NOT_GIVEN)
        plan->in.suspension_ms =
            member_integer(policy, "outage_seconds", OUTAGE_SECONDS_DEFAULT) * 1000;
    if (g->outage_share == NULL && json_get(policy, "outage_share") != NULL)
        plan->outage_share = json_number(json_get(policy, "outage_share"));
    struct effective_policy effective = {.base = *p, .is_push = json_get(policy, "push") != NULL};
    effective.texts.breaker_error = member_text(json_get(policy, "breaker"), "error");
    push_policy_compile(&effective);
    plan->in.has_breaker = p->breaker.is_on && !effective.has_webhook_breaker;
    plan->may_open_breaker |= p->breaker.is_on;
}

/* NULL if the effective policy does not list the setting. */
static const struct json *find_setting(const struct json *effective, const char *name) {
    const struct json *settings = json_get(effective, "settings");
    for (size_t i = 0; json_is(settings, JSON_ARRAY) && i < json_count(settings); i++)
        if (span_equal_str(member_text(json_at(settings, i), "name"), name))
            return json_at(settings, i);
    return NULL;
}

static bool has_number(const struct json *effective, const char *name) {
    const struct json *value = json_get(find_setting(effective, name), "value");
    return json_is(value, JSON_INTEGER) || json_is(value, JSON_REAL);
}

static int64_t setting_ms(const struct json *effective, const char *name) {
    const struct json *value = json_get(find_setting(effective, name), "value");
    return has_number(effective, name)
               ? llround(fmin(fmax(json_number(value) * 1000, 0), (double)YEAR_MS))
               : 0;
}

/* Unless a requeue uses an attempt, only the delayed retry and the delivery limits apply to a requeued message. */
static void read_delayed_retry(const struct cli *cli, const struct given *g,
                               const struct json *effective, struct plan *plan) {
    struct plan_inputs *in = &plan->in;
    const struct requeue_delay delay = {
        .kinds = 1U << REQUEUE_FAILED,
        .min_ms = setting_ms(effective, "requeue_delay_seconds"),
        .max_ms = setting_ms(effective, "max_requeue_delay_seconds"),
        .multiplier =
            member_integer(find_setting(effective, "requeue_delay_multiplier"), "value", 0)};
    if (delay.min_ms == 0 || g->backoff != NULL)
        return;
    in->requeue_delay = delay;
    const struct json *declared = find_setting(effective, "retry_rejected");
    if (declared != NULL ? member_is_true(declared, "value") : in->protects) {
        cli_note(cli,
                 "%s has a delayed retry, so this plan uses the longer of its wait and the backoff",
                 g->queue);
        return;
    }
    cli_note(
        cli,
        "%s has a delayed retry, so this plan is for messages that AMQP consumers requeue: its waits and the delivery limit replace that backoff and those attempts",
        g->queue);
    in->backoff = (struct backoff){.kind = BACKOFF_FIXED};
    in->rule_attempts = 0;
    in->protects = in->has_breaker = plan->may_open_breaker = false;
    if (g->attempts != OPTION_NOT_GIVEN)
        return;
    const int64_t returns = member_integer(find_setting(effective, "max_returns"), "value", -1);
    if (returns >= 0 && (in->deliveries_max == 0 || (uint64_t)returns < in->deliveries_max))
        in->deliveries_max = (uint64_t)returns + 1;
    in->retries_forever = true;
    in->attempts = in->deliveries_max > 0 ? (unsigned)MIN(in->deliveries_max, REQUEUES_MAX)
                                          : LIMIT_POLICY_RETRIES;
    if (in->attempts != in->deliveries_max)
        cli_note(cli, "this plan assumes a limit of %u deliveries", in->attempts);
}

/* `targeted` has a bit for each reason whose dead letters go to a target. */
static void read_drops(const struct json *effective, unsigned targeted, struct plan *plan) {
    struct plan_inputs *in = &plan->in;
    if (has_number(effective, "max_ttl_seconds")) {
        const double ttl_s = (double)MAX(setting_ms(effective, "max_ttl_seconds"), 1) / 1000;
        in->ttl_s = in->ttl_s > 0 ? fmin(in->ttl_s, ttl_s) : ttl_s;
    }
    if (!member_is_true(find_setting(effective, "discard_evicted"), "value"))
        return;
    in->drops_expired = in->ttl_s > 0 && !(targeted & 1U << REASON_EXPIRED);
    plan->drops_over_length =
        (has_number(effective, "max_ready_messages") || has_number(effective, "max_ready_bytes")) &&
        span_equal_str(member_text(find_setting(effective, "ready_overflow"), "value"),
                       "drop_oldest") &&
        !(targeted & 1U << REASON_MAX_LENGTH);
}

/* Adds the limits and delays that other protocols and pattern policies impose. */
static void read_effective_policy(struct remote *r, const struct given *g, unsigned attempts,
                                  unsigned targeted, struct plan *plan) {
    struct plan_inputs *in = &plan->in;
    remote_begin_queue(r, g->queue);
    buf_add_str(&r->path, "/effective");
    remote_run(r, "GET", 0);
    const struct json *effective = remote_is_success(r) ? r->reply : NULL;
    if (in->attempts > 0) { /* --attempts replaces every limit of the queue */
        in->deliveries_max = 0;
    } else {
        in->deliveries_max =
            (uint64_t)reply_number(effective, "delivery_limit", (int64_t)in->deliveries_max);
        in->attempts = (unsigned)MIN(attempts, in->deliveries_max ? in->deliveries_max : UNLIMITED);
    }
    read_delayed_retry(r->cli, g, effective, plan);
    read_drops(effective, targeted, plan);
}

/* What was not given is as the queue's policy says. */
static int read_policy(struct remote *r, const struct given *g, struct plan *plan) {
    struct plan_inputs *in = &plan->in;
    const char *queue = g->queue;
    remote_begin_queue(r, queue);
    int code = remote_call(r, "GET", queue);
    if (code >= 0)
        return code;
    struct field_errors errors = {0};
    struct policy_texts texts;
    struct buf memory;
    buf_init(&memory, POLICY_JSON_TEXTS * LIMIT_POLICY_TEXT);
    const struct json *policy = json_get(r->reply, "policy");
    struct policy p = policy_from_json(policy, &errors, &memory, &texts);
    struct rules *rules = errors.count == 0 ? rules_new(texts.rules) : NULL;
    const struct rules_bound bound = rules_bound(rules);
    rules_free(rules);
    buf_release(&memory);
    if (policy == NULL || errors.count > 0) {
        cli_error(r->cli, "%s: this client cannot parse the queue's policy", queue);
        return CLI_FAILED;
    }
    const struct json *protocols = json_get(r->reply, "protocols");
    const struct effective_policy own = {.base = p,
                                         .returns_max = -1,
                                         .is_cloud_queue = json_get(protocols, "sqs") != NULL ||
                                                           json_get(protocols, "pubsub") != NULL};
    const bool yields = p.max_retries == LIMIT_POLICY_RETRIES && p.deliveries_max > p.max_retries;
    in->retries_forever =
        bound.releases || (in->attempts == 0 && (yields || effective_retries_forever(&own)));
    in->rule_attempts = bound.retries_max;
    in->deliveries_max = p.deliveries_max;
    in->ttl_s = (double)p.ttl_ms / 1000;
    in->is_ordered = p.order == ORDER_BLOCK || p.order == ORDER_BATCH;
    plan->may_open_breaker = bound.pauses;
    read_protection(g, policy, &p, plan);
    p.max_retries = (uint8_t)MIN(attempt_limit_of(&p).count, LIMIT_POLICY_RETRIES);
    if (in->attempts == 0 && effective_retries_forever(&own))
        cli_note(
            r->cli,
            "%s has no attempt limit, so only its retention ends a message; this plan assumes a limit",
            queue);
    note_policy(r->cli, queue, &p);
    in->protects |= json_get(r->reply, "protected") != NULL;
    if (!in->has_backoff)
        in->backoff = p.backoff;
    in->has_backoff = true;
    if (in->lease_s < 0)
        in->lease_s = (double)p.lease_ms / 1000;
    read_effective_policy(r, g, p.max_retries, texts.target.n > 0 ? p.target_reasons : 0, plan);
    return -1;
}

static int read_queue(const struct cli *cli, const struct given *g, struct plan *plan) {
    int code = g->queue != NULL ? input_check_queue(cli, g->queue) : -1;
    if (g->queue == NULL || code >= 0)
        return code;
    return read_policy(cli->remote, g, plan);
}

/* -- what follows ---------------------------------------------------------------------------- */

struct figure {
    const char *name, *meaning;
    double value;
    bool is_time;
};

enum { FIGURES = 10 };

static void list_figures(const struct plan_results *r, struct figure ret[static FIGURES]) {
    const struct figure all[FIGURES] = {
        {"retry_horizon_seconds", "from a message's first attempt to its last", r->horizon_s, true},
        {"max_runs", "runs of a failing message, at most", r->runs_max, false},
        {"outage_survived_seconds",
         r->outage_drops ? "a longer outage drops healthy messages without a dead letter"
                         : "a longer outage dead-letters healthy messages",
         r->survived_s, true},
        {"outage_dead_letters", "healthy messages dead-lettered in the outage", r->outage_dead,
         false},
        {"outage_dropped_messages", "healthy messages dropped in the outage by their time to live",
         r->outage_dropped, false},
        {"outage_extra_claims_per_second", "retries per second at the end of the outage",
         r->outage_claims_per_s, false},
        {"poison_per_day", "poison messages per day", r->poison_per_day, false},
        {"poison_workers_after_a_day", "workers they occupy after a day without a limit",
         r->poison_workers, false},
        {"poison_workers_limited", "workers they occupy with this attempt limit",
         r->poison_workers_limited, false},
        {"false_dead_letters_per_day", "healthy messages dead-lettered by chance per day",
         r->false_dead_per_day, false},
    };
    memcpy(ret, all, sizeof all);
}

static void add_figure(const struct figure *f, struct buf *out) {
    if (f->is_time)
        text_add_duration((int64_t)(f->value * 1000 + 0.5), out);
    else if (f->value >= 999.5)
        text_add_grouped((uint64_t)(f->value + 0.5), out);
    else
        buf_printf(out, "%.3g", f->value);
}

static void print_table(const struct cli *cli, const struct figure figures[static FIGURES]) {
    static const struct column columns[] = {
        {.title = "ESTIMATE", .piped_title = "FIGURE", .is_right = true},
        {.title = "DESCRIPTION", .piped_title = "OF"}};
    struct out o;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    out_begin(&o, cli, true, OUT_COLUMNS(columns));
    for (size_t i = 0; i < FIGURES; i++) {
        if (figures[i].value < 0)
            continue;
        buf_clear(&text);
        add_figure(&figures[i], &text);
        out_cell(&o, buf_span(&text));
        out_cell(&o, span_str(figures[i].meaning));
    }
    (void)out_finish(&o, CLI_DONE);
    buf_release(&text);
}

static void print_json(const struct cli *cli, const struct figure figures[static FIGURES]) {
    struct buf text;
    struct json_writer w;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    for (size_t i = 0; i < FIGURES; i++) {
        if (figures[i].value < 0)
            continue;
        json_name(&w, figures[i].name);
        json_put_double(&w, figures[i].value);
    }
    json_end(&w, '}');
    out_text(cli, buf_span(&text));
    buf_release(&text);
}

/* The conditions under which max_runs and outage_survived_seconds hold. */
static void note_exceptions(const struct cli *cli, const struct plan *plan,
                            const struct plan_results *r) {
    const struct plan_inputs *in = &plan->in;
    if (in->attempts > 0 && r->runs_max < 0)
        cli_note(cli, "the runs of a message are unbounded; max_deliveries would limit them");
    if (r->runs_max == 1) /* a limit of 1 is exact */
        return;
    if (r->runs_max >= 0 && (in->deliveries_max == 0 || r->runs_max < (double)in->deliveries_max))
        cli_note(
            cli,
            "not in the runs: releases, requeues, webhook throttling, crashes that may be another message's fault%s",
            in->protects || in->has_breaker ? ", and more free failures after a server restart"
                                            : "");
    if (plan->may_open_breaker)
        cli_note(
            cli,
            "if the circuit breaker opens, messages survive any outage, and its probes add runs beyond every limit");
    if (!in->protects || r->horizon_s < 0)
        return;
    struct buf horizon = {.max = TEXT_BYTES_MAX};
    text_add_duration((int64_t)(r->horizon_s * 1000 + 0.5), &horizon);
    cli_note(cli,
             "an outage that fails less than %g%% of the new messages is survived for only %.*s",
             plan->outage_share * 100, (int)horizon.n, (const char *)horizon.p);
    if (in->protects && (in->is_ordered || in->deliveries_max > 0))
        cli_note(cli, "%s is protected only while %s failing too",
                 in->is_ordered ? "a message that blocks its key" : "a last delivery",
                 in->is_ordered ? "two other messages are" : "another message is");
    buf_release(&horizon);
}

static void note_drops(const struct cli *cli, const struct plan *plan) {
    const char *exception =
        plan->in.protects ? ", unless it has failed or the queue has held work back" : "";
    if (plan->in.drops_expired) {
        struct buf ttl = {.max = TEXT_BYTES_MAX};
        text_add_duration((int64_t)(plan->in.ttl_s * 1000 + 0.5), &ttl);
        cli_note(cli,
                 "a message that waits for %.*s expires, and is dropped without a dead letter%s",
                 (int)ttl.n, (const char *)ttl.p, exception);
        buf_release(&ttl);
    }
    if (plan->drops_over_length)
        cli_note(cli, "at the length limit, the oldest message is dropped without a dead letter%s",
                 exception);
}

static int print(const struct cli *cli, const struct plan *plan) {
    struct plan_results results = plan_compute(&plan->in);
    if (!plan->has_policy) /* they would repeat --attempts and the horizon */
        results.runs_max = results.survived_s = -1;
    struct figure figures[FIGURES];
    list_figures(&results, figures);
    bool has_any = false;
    for (size_t i = 0; i < FIGURES; i++)
        has_any = has_any || figures[i].value >= 0;
    if (!has_any)
        return cli_usage_error(
            cli,
            "nothing to estimate: --backoff requires --attempts, and the other options require --rate");
    if (cli->format == FORMAT_TABLE)
        print_table(cli, figures);
    else
        print_json(cli, figures);
    const int code = out_check(cli, CLI_DONE);
    if (plan->has_policy)
        note_exceptions(cli, plan, &results);
    note_drops(cli, plan);
    return code;
}

static struct given given = {
    .attempts = OPTION_NOT_GIVEN, .lease_s = OPTION_NOT_GIVEN, .suspension_s = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "rate", .value = "N/s", .text = &given.rate, .help = "messages per second"},
    {.name = "outage",
     .value = "TIME",
     .text = &given.outage,
     .help = "duration of an outage in which every attempt fails"},
    {.name = "backoff",
     .value = "BACKOFF",
     .text = &given.backoff,
     .help = "fixed:60s, exp:BASE,FACTOR,CAP or list:30,60,120"},
    {.name = "attempts",
     .value = "N",
     .number = &given.attempts,
     .min = 1,
     .max = LIMIT_POLICY_RETRIES,
     .help = "dead-letter a message after N failed attempts"},
    {.name = "poison",
     .value = "SHARE",
     .text = &given.poison,
     .help = "fraction of messages that crash their worker: 0.00001, 0.001% or 1/100000"},
    {.name = "handler",
     .value = "TIME",
     .text = &given.handler,
     .help = "time to process a message, or for a poison message to crash its worker"},
    {.name = "lease",
     .value = "S",
     .seconds = &given.lease_s,
     .min = 1,
     .max = LIMIT_LEASE_SECONDS,
     .help = "time until the message of a crashed worker is redelivered"},
    {.name = "transient",
     .value = "SHARE",
     .text = &given.transient,
     .help = "fraction of attempts that fail with a transient error"},
    {.name = "protect",
     .flag = &given.protects,
     .help = "assume the policy member protect: retries are suspended in an outage"},
    {.name = "outage-share",
     .value = "SHARE",
     .text = &given.outage_share,
     .help = "assume protect with this outage_share (default 0.5)"},
    {.name = "outage-seconds",
     .value = "S",
     .seconds = &given.suspension_s,
     .min = 1,
     .max = OUTAGE_SECONDS_MAX,
     .help = "assume protect with this outage_seconds (default 1h)"},
    {.name = "queue",
     .value = "QUEUE",
     .text = &given.queue,
     .help = "use this queue's policy for the defaults"},
    OPTION_END,
};

static int run_plan(struct cli *cli, char **args) {
    (void)args;
    struct plan plan = {.in = plan_inputs_none(), .outage_share = OUTAGE_SHARE_PPM_DEFAULT / 1e6};
    int code = read_given(cli, &given, &plan);
    if (code < 0)
        code = read_queue(cli, &given, &plan);
    return code < 0 ? print(cli, &plan) : code;
}

const struct command plan_command = {
    .name = "plan",
    .summary = "Estimate how many messages a retry policy dead-letters",
    .usage = "[options]",
    .help =
        "The server is contacted only with --queue. Estimates whose inputs are missing are omitted.\n"
        "With --queue or --protect, it also states the most runs of a message, and the longest outage that it survives.\n"
        "With exp, the first delay is BASE * FACTOR and each later delay grows by FACTOR, up to CAP.\n"
        "With list, the last delay repeats. TIME also accepts milliseconds, such as 200ms.\n",
    .examples = "  nixie plan --rate 2000/s --outage 10m --backoff fixed:60s --attempts 5\n"
                "  nixie plan --rate 2000/s --poison 1/100000 --handler 2s --lease 60s\n"
                "  nixie plan --rate 50/s --outage 30m --transient 1% --queue emails\n",
    .options = options,
    .run = run_plan,
};
