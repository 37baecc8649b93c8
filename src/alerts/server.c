#include "alerts/server.h"

#include "alerts/causes.h"
#include "alerts/notification.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "doctor/doctor.h"
#include "engine/alert_state.h"
#include "engine/tokens.h"
#include "service/cluster.h"
#include "service/service.h"
#include "sources/runner/sources.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define MINUTE_MS INT64_C(60000)
#define CLEAR_MARGIN_PERCENT 5
#define SUBJECTS_MAX 16 /* of one kind, so that many failing sources cannot hide a full disk */
#define SUBJECT_SIZE (LIMIT_QUEUE_NAME + 1)
#define TEXT_SIZE 640
#define SOURCES_NAMED_MAX 5
/* A change of settings takes a while to reach all nodes. Until then, only the chat is told. */
#define SETTINGS_PAGE_MS (10 * MINUTE_MS)
#define REFUSALS_RECOUNT_MS (15 * MINUTE_MS)
/* Each is the member of an element beside the stored incidents. */
#define EXPECTED_SINCE_MEMBER "backup_expected_since"
#define FAILING_RECEIVERS_MEMBER "failing_receivers"

/* The names are stored, and scripts/reference derives them from those of the constants. */
static const struct {
    const char *name;
    int64_t confirm_ms; /* bridges a restart, a reconnection or an operator's procedure */
    const char *noun;   /* of the subject, if it has one */
    const char *recovery;
} kinds[PROBLEM_KINDS] = {
    [PROBLEM_DISK] = {"disk", 0, NULL, "the disk has room again"},
    [PROBLEM_MEMORY] = {"memory", 0, NULL, "memory is no longer near its limit"},
    [PROBLEM_BACKUP] = {"backup", MINUTE_MS, "backup", "has caught up or was retired"},
    [PROBLEM_BACKUP_OVERDUE] = {"backup_overdue", MINUTE_MS, NULL,
                                "a backup has succeeded, or none is expected any more"},
    [PROBLEM_RESTORE] = {"restore", 15 * MINUTE_MS, NULL,
                         "a following backup has reported, or none is expected any more"},
    [PROBLEM_CERTIFICATE] = {"certificate", 0, NULL, "the TLS certificate was replaced"},
    [PROBLEM_CERTIFICATE_NAMES] =
        {"certificate_names", 0, NULL,
         "the TLS certificate was restored, or its new names were accepted"},
    [PROBLEM_TOKEN] = {"token", 0, "token", "was revoked or no longer expires soon"},
    [PROBLEM_NODE] = {"node", MINUTE_MS / 2, "node",
                      "is no longer missing, or was removed from the cluster"},
    [PROBLEM_SETTINGS] = {"settings", MINUTE_MS, NULL,
                          "the running nodes have the same settings again"},
    [PROBLEM_ASIDE_LOG] = {"aside_log", MINUTE_MS, NULL,
                           "no node reports a log that it moved aside"},
    [PROBLEM_CREDENTIALS] = {"credentials", 5 * MINUTE_MS, NULL,
                             "the credentials of the Kafka connection were renewed"},
    [PROBLEM_DAMAGE] = {"damage", 0, NULL, "no damaged data is known"},
    [PROBLEM_CLOCK] = {"clock", 5 * MINUTE_MS, NULL, "the clocks agree again"},
    [PROBLEM_RETENTION] = {"retention", 5 * MINUTE_MS, NULL, "retention is no longer on hold"},
    [PROBLEM_SOURCE] = {"source", 5 * MINUTE_MS, "source", "is no longer failing"},
    [PROBLEM_SOURCE_LOSS] = {"source_loss", 0, "source", "has lost no further records"},
    [PROBLEM_SOURCE_STALL] = {"source_stall", 5 * MINUTE_MS, "source",
                              "no longer sees a stalled consumer"},
    [PROBLEM_RECEIVER] = {"receiver", 0, NULL, "deliveries to a receiver of alerts no longer fail"},
    [PROBLEM_LIMIT] = {"limit", 0, "the limit", "no longer refuses clients"},
    [PROBLEM_RELOAD] = {"reload", 5 * MINUTE_MS, NULL, "the settings are valid again"},
    [PROBLEM_EXTERNAL_ENDPOINTS] =
        {"external_endpoints", 0, NULL,
         "most external endpoints succeed again, or the failing ones were removed"},
};

/* It has an incident for each receiver that was alerted. */
struct problem {
    enum problem_kind kind;
    char subject[SUBJECT_SIZE]; /* that of its findings, or empty */
    uint64_t key;               /* the `cause` of its incidents */
    int64_t since;
    /* Not durable: */
    bool is_found; /* by the current check */
    bool is_within_margin;
    bool is_certain;  /* as its latest finding */
    const char *code; /* of its latest finding; NULL if it has had none since the start */
    char fact[TEXT_SIZE], fix[TEXT_SIZE];
};

struct server_alerts {
    struct service *service;
    struct alerts_post *post;
    struct watch *watch;
    uint64_t chat; /* its alert_receiver_id, or 0 */
    struct problem problems[PROBLEM_KINDS * SUBJECTS_MAX];
    size_t count;
    char host[256];
    struct backup_expectation backups;
    int64_t first_check_at;
    /* Of the current check: */
    int64_t now;
};

/* -- problems -------------------------------------------------------------------------------- */

static uint64_t key_of(enum problem_kind kind, struct span subject) {
    return hash64(span_cut_utf8(subject, SUBJECT_SIZE - 1), hash64(span_str(kinds[kind].name), 0)) |
           1;
}

static struct problem *find_problem(struct server_alerts *s, uint64_t key) {
    for (size_t i = 0; i < s->count; i++) {
        if (s->problems[i].key == key)
            return &s->problems[i];
    }
    return NULL;
}

static size_t count_problems(const struct server_alerts *s, enum problem_kind kind) {
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++)
        count += s->problems[i].kind == kind;
    return count;
}

/* NULL if there are too many of its kind. */
static struct problem *need_problem(struct server_alerts *s, enum problem_kind kind,
                                    struct span subject, int64_t since) {
    struct problem *p = find_problem(s, key_of(kind, subject));
    if (p != NULL || count_problems(s, kind) == SUBJECTS_MAX)
        return p;
    p = &s->problems[s->count++];
    *p = (struct problem){.kind = kind, .key = key_of(kind, subject), .since = since};
    span_copy_utf8(subject, sizeof p->subject, p->subject);
    return p;
}

/* A source has the name of its queue. */
static struct span subject_of(const struct finding *f) {
    return f->queue.n > 0 ? f->queue : f->subject;
}

static void append_fact(struct problem *p, struct span fact) {
    struct buf text = {.max = SIZE_MAX};
    buf_printf(&text, "%s; ", p->fact);
    buf_add_span(&text, fact);
    span_copy_utf8(buf_span(&text), sizeof p->fact, p->fact);
    buf_release(&text);
}

static void note_finding(void *ctx, const struct finding *f) {
    struct server_alerts *s = ctx;
    const enum problem_kind kind = problem_kind_of(f->code);
    struct problem *p = kind < PROBLEM_KINDS ? need_problem(s, kind, subject_of(f), s->now) : NULL;
    if (p != NULL && p->is_found && kind == PROBLEM_SETTINGS)
        append_fact(p, f->fact); /* one problem, because a failover changes which nodes differ */
    if (p == NULL || p->is_found)
        return;
    if (f->since != 0)
        p->since = MIN(p->since, f->since);
    p->is_found = true;
    p->is_certain = f->is_certain;
    p->code = f->code;
    span_copy_utf8(f->fact, sizeof p->fact, p->fact);
    span_copy_utf8(f->fix, sizeof p->fix, p->fix);
}

static void note_within_margin(void *ctx, const struct finding *f) {
    const enum problem_kind kind = problem_kind_of(f->code);
    struct problem *p =
        kind < PROBLEM_KINDS ? find_problem(ctx, key_of(kind, subject_of(f))) : NULL;
    if (p != NULL)
        p->is_within_margin = true;
}

/* A leader without Kafka hears of no other node. */
static bool is_cluster_unexamined(const struct server_alerts *s) {
    struct cluster_view view;
    s->service->cluster->look(s->service, &view);
    return view.is_disconnected || view.is_hung;
}

static bool is_source_unexamined(const struct service *service, const struct problem *p) {
    struct source_status status;
    if (!sources_status(service->sources, span_str(p->subject), &status))
        return false;
    return p->kind == PROBLEM_SOURCE_STALL ? status.may_miss_stalls
                                           : status.state == SOURCE_STARTING;
}

static bool is_token_expired(struct service *service, const char *name) {
    const struct token *t = engine_token_named(service->engine, span_str(name));
    return t != NULL && t->expires_at != 0 && t->expires_at <= service_system_time(service);
}

/* The subject of PROBLEM_RECEIVER is an alert_receiver_id. */
static uint64_t failing_receiver_id(const struct problem *p) {
    return strtoull(p->subject, NULL, 16);
}

/* True if the lack of a finding is no recovery. */
static bool is_unexamined(const struct server_alerts *s, const struct problem *p) {
    struct service *service = s->service;
    if (service->cluster != NULL && is_cluster_unexamined(s))
        return true;
    if (p->kind == PROBLEM_DAMAGE) /* a restart forgets it until the scrub finds it again */
        return p->code == NULL && service->scrub.is_on && service->scrub.passes == 0;
    if (p->kind ==
        PROBLEM_LIMIT) /* a restart forgets the refusals, which then have to last again */
        return p->code == NULL && s->now - s->first_check_at < REFUSALS_RECOUNT_MS;
    if (p->kind == PROBLEM_RECEIVER)
        return reachability_is_failing(alerts_post_reachability(s->post), failing_receiver_id(p));
    if (p->kind == PROBLEM_SOURCE || p->kind == PROBLEM_SOURCE_STALL)
        return is_source_unexamined(service, p);
    return p->kind == PROBLEM_TOKEN && is_token_expired(service, p->subject);
}

/* -- the stored incidents -------------------------------------------------------------------- */

static void restore_incident(struct server_alerts *s, const struct json *v) {
    for (enum problem_kind kind = 0; kind < PROBLEM_KINDS; kind++) {
        if (!span_equal_str(member_text(v, "problem"), kinds[kind].name))
            continue;
        const struct problem *p =
            need_problem(s, kind, member_text(v, "subject"), member_integer(v, "since", 0));
        if (p == NULL)
            continue;
        struct incident *incident = alert_state_add(&s->watch->state, incident_read_common(v));
        incident->kind = ALERT_UNHEALTHY;
        incident->cause = p->key;
        incident->has_shared_page = member_is_true(v, "shared");
    }
}

/* Release 0.10 stored no list, so its open incidents take the place of one. */
static void restore_failing_receivers(struct server_alerts *s, const struct json *stored) {
    struct reachability *reachability = alerts_post_reachability(s->post);
    if (stored != NULL) {
        reachability_read(reachability, stored);
        return;
    }
    for (const struct problem *p = s->problems; p < s->problems + s->count; p++) {
        if (p->kind == PROBLEM_RECEIVER)
            reachability_restore(reachability, failing_receiver_id(p), p->since);
    }
}

/* Releases up to 0.10 stored no members, so their open incidents are the only record of a missing node. */
static void restore_missing_nodes(struct server_alerts *s) {
    for (const struct problem *p = s->problems; p < s->problems + s->count; p++) {
        if (p->kind == PROBLEM_NODE && s->service->cluster != NULL)
            s->service->cluster->inherit_member(s->service, span_str(p->subject),
                                                service_now(s->service) - p->since);
    }
}

static void restore(struct server_alerts *s) {
    struct queue_view q;
    if (engine_queue_brief(s->service->engine, span_str(ALERTS_QUEUE), &q) != OK)
        return;
    struct json *state = json_parse_stored(q.alert_state);
    const struct json *incidents = member_array(state, SERVER_INCIDENTS_MEMBER);
    const struct json *failing_receivers = NULL;
    for (size_t i = 0; i < json_count(incidents); i++) {
        const struct json *element = json_at(incidents, i);
        restore_incident(s, element);
        s->backups.since = member_integer(element, EXPECTED_SINCE_MEMBER, s->backups.since);
        if (failing_receivers == NULL)
            failing_receivers = json_get(element, FAILING_RECEIVERS_MEMBER);
    }
    restore_failing_receivers(s, failing_receivers);
    restore_missing_nodes(s);
    json_free(state);
}

static void put_problem(struct json_writer *w, const struct problem *p) {
    member_put_text(w, "problem", span_str(kinds[p->kind].name));
    if (p->subject[0] != '\0')
        member_put_text(w, "subject", span_str(p->subject));
}

static void save(struct server_alerts *s) {
    struct alert_state *state = &s->watch->state;
    struct reachability *reachability = alerts_post_reachability(s->post);
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &text);
    json_begin(&w, '[');
    for (size_t k = 0; k < state->count; k++) {
        const struct incident *incident = &state->incidents[k];
        const struct problem *p = find_problem(s, incident->cause);
        assert(p != NULL); /* it outlives its incidents */
        json_begin(&w, '{');
        put_problem(&w, p);
        incident_write_common(incident, &w);
        member_put_number(&w, "since", (uint64_t)p->since);
        if (incident->has_shared_page)
            member_put_flag(&w, "shared", true);
        json_end(&w, '}');
    }
    if (s->backups.since != 0) {
        json_begin(&w, '{');
        member_put_number(&w, EXPECTED_SINCE_MEMBER, (uint64_t)s->backups.since);
        json_end(&w, '}');
    }
    /* An incident stays open for a while after its receiver has recovered, and an empty list says so. */
    if (reachability->count > 0 || count_problems(s, PROBLEM_RECEIVER) > 0) {
        json_begin(&w, '{');
        json_name(&w, FAILING_RECEIVERS_MEMBER);
        reachability_write(reachability, service_now(s->service), &w);
        json_end(&w, '}');
    }
    json_end(&w, ']');
    if (state->count == 0 && s->backups.since == 0 && reachability->count == 0)
        buf_clear(&text);
    reachability->is_changed = false;
    state->is_changed = (text.n > 0 && alerts_queue_create(s->service->engine, s->now) != OK) ||
                        engine_set_alert_member(s->service->engine, span_str(ALERTS_QUEUE),
                                                SERVER_INCIDENTS_MEMBER, buf_span(&text)) != OK;
    buf_release(&text);
}

/* -- alerts and recoveries ------------------------------------------------------------------- */

/* Appends the other sources of a shared page. */
static void add_other_sources(struct server_alerts *s, const struct incident *x, struct buf *out) {
    const struct alert_state *state = &s->watch->state;
    size_t count = 0;
    for (const struct incident *y = state->incidents; y < state->incidents + state->count; y++) {
        if (y != x && y->id == x->id && ++count <= SOURCES_NAMED_MAX)
            buf_printf(out, "%s%s", count == 1 ? " (and " : ", ",
                       find_problem(s, y->cause)->subject);
    }
    if (count > SOURCES_NAMED_MAX)
        buf_printf(out, " and %zu more", count - SOURCES_NAMED_MAX);
    if (count > 0)
        buf_add_str(out, ")");
}

enum document_kind { DOCUMENT_PAGE, DOCUMENT_RECOVERY, DOCUMENT_CLOSURE };

static void add_summary(struct server_alerts *s, const struct incident *x, enum document_kind kind,
                        struct buf *out) {
    const struct problem *p = find_problem(s, x->cause);
    buf_printf(out, "Nixie on %s%s: ", s->host, kind == DOCUMENT_RECOVERY ? " has recovered" : "");
    switch (kind) {
    case DOCUMENT_PAGE:
        if (p->kind == PROBLEM_SOURCE || p->kind == PROBLEM_SOURCE_LOSS ||
            p->kind == PROBLEM_SOURCE_STALL) {
            buf_add_str(out, p->subject); /* the doctor's text does not name it */
            add_other_sources(s, x, out);
            buf_add_str(out, ": ");
        }
        buf_add_str(out, p->fact);
        return;
    case DOCUMENT_RECOVERY:
        if (kinds[p->kind].noun != NULL)
            buf_printf(out, "%s %s ", kinds[p->kind].noun, p->subject);
        buf_add_str(out, kinds[p->kind].recovery);
        if (x->has_shared_page)
            buf_add_str(out, ", nor are the others of its page");
        return;
    case DOCUMENT_CLOSURE:
        buf_add_str(
            out,
            "this page is closed without a recovery, because the server's problems no longer go to this receiver");
        return;
    }
}

/* Without the member `queue`, the event stream does not take it for a queue's alert. */
static void write_document(struct server_alerts *s, const struct incident *x,
                           enum document_kind kind, struct buf *out) {
    const struct problem *p = find_problem(s, x->cause);
    const bool is_recovery = kind != DOCUMENT_PAGE;
    struct buf text = {.max = SIZE_MAX};
    add_summary(s, x, kind, &text);
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    member_put_text(&w, "kind", span_str("server"));
    member_put_text(&w, "server", span_str(s->host));
    put_problem(&w, p);
    member_put_text(&w, "state", span_str(is_recovery ? "healthy" : "failing"));
    alert_put_time(&w, "at", service_now(s->service));
    member_put_text(&w, "summary", buf_span(&text));
    incident_put_member(&w, x->id, is_recovery);
    if (!is_recovery) {
        alert_put_time(&w, "since", p->since);
        member_put_text(&w, "code", span_str(p->code));
        member_put_text(&w, "fix", span_str(p->fix));
    }
    if (s->service->desk_url.n > 0) {
        buf_clear(&text);
        buf_add_span(&text, s->service->desk_url);
        buf_add_str(&text, "/#/doctor");
        member_put_text(&w, "link", buf_span(&text));
    }
    json_end(&w, '}');
    buf_release(&text);
}

static bool is_confirmed(const struct server_alerts *s, const struct problem *p) {
    return p->is_found && (p->is_certain || s->now - p->since >= kinds[p->kind].confirm_ms);
}

static bool must_send(struct notifier *n, size_t i, const struct incident *x, bool is_due) {
    (void)i;
    return is_due && is_confirmed(n->owner, find_problem(n->owner, x->cause));
}

static bool write_page(struct notifier *n, size_t i, const struct incident *x, struct buf *body) {
    (void)i;
    write_document(n->owner, x, DOCUMENT_PAGE, body);
    return true;
}

static bool persists(struct notifier *n, size_t i, struct incident *x) {
    (void)i;
    const struct problem *p = find_problem(n->owner, x->cause);
    return p->is_found || p->is_within_margin || is_unexamined(n->owner, p);
}

/* The last source of a shared page reports its end. */
static bool write_end(struct notifier *n, const struct incident *x, enum document_kind kind,
                      struct buf *body) {
    const bool is_last = incident_is_last(n->all, x);
    if (is_last)
        write_document(n->owner, x, kind, body);
    return is_last;
}

static bool write_recovery(struct notifier *n, size_t i, const struct incident *x,
                           struct buf *body) {
    (void)i;
    return write_end(n, x, DOCUMENT_RECOVERY, body);
}

static bool write_closure(struct notifier *n, const struct incident *x, struct buf *body) {
    return write_end(n, x, DOCUMENT_CLOSURE, body);
}

static const struct notification_kind server_problem = {
    .subjects = {.must_send = must_send, .write = write_page},
    .persists = persists,
    .write_recovery = write_recovery,
    .write_closure = write_closure,
    .clear_ms = MINUTE_MS,
    .names_subject = true,
    .resolves_with_recovery = true,
    .outlives_alert = true,
    .ignores_clock_reset = true,
};

static struct notifier notifier_of(struct server_alerts *s, int64_t now) {
    return (struct notifier){.watch = s->watch,
                             .all = {s->service->engine, &s->watch, 1, s->post},
                             .now = now,
                             .owner = s};
}

/* `receiver` 0 matches any. */
static struct incident *find_incident(const struct server_alerts *s, const struct problem *p,
                                      uint64_t receiver) {
    for (size_t k = 0; k < s->watch->state.count; k++) {
        struct incident *incident = &s->watch->state.incidents[k];
        if (incident->cause == p->key && (receiver == 0 || incident->receiver == receiver))
            return incident;
    }
    return NULL;
}

/* The page of a failing source covers the others that are failing by then, and names them. A later one gets its own. */
static struct incident *open_incident(struct server_alerts *s, const struct problem *p,
                                      uint64_t receiver) {
    const uint64_t seed[] = {(uint64_t)s->now, receiver, p->key};
    struct incident x = {.id = hash64(span_of(seed, sizeof seed), hash64(span_str(s->host), 0)) | 1,
                         .receiver = receiver,
                         .kind = ALERT_UNHEALTHY};
    for (const struct problem *other = s->problems; other < s->problems + s->count; other++) {
        if (p->kind == PROBLEM_SOURCE && other->kind == PROBLEM_SOURCE && other != p &&
            other->is_found && find_incident(s, other, receiver) == NULL) {
            x.cause = other->key;
            x.has_shared_page = true;
            (void)alert_state_add(&s->watch->state, x);
        }
    }
    x.cause = p->key;
    return alert_state_add(&s->watch->state, x);
}

static bool is_for_receiver(const struct server_alerts *s, const struct problem *p, size_t i) {
    const uint64_t receiver = s->watch->alerts->receivers[i];
    if (p->kind == PROBLEM_RECEIVER)
        return receiver != failing_receiver_id(p);
    return p->kind != PROBLEM_SETTINGS || receiver == s->chat ||
           s->now - p->since >= SETTINGS_PAGE_MS;
}

/* Returns false if the problem has ended. */
static bool review(struct server_alerts *s, struct problem *p) {
    const struct alert_list *list = s->watch->alerts;
    const struct alert_state *state = &s->watch->state;
    struct notifier n = notifier_of(s, s->now);
    struct notification_kind kind = server_problem;
    if (p->kind == PROBLEM_BACKUP_OVERDUE)
        kind.clear_ms = 0;            /* it cannot flap */
    p->since = MIN(p->since, s->now); /* the clock may have been reset */
    for (size_t i = 0; i < list->count && is_confirmed(s, p); i++) {
        if (!is_for_receiver(s, p, i))
            continue;
        struct incident *x = find_incident(s, p, list->receivers[i]);
        notification_send(&n, &kind, i, x != NULL ? x : open_incident(s, p, list->receivers[i]));
    }
    for (size_t k = 0; k < state->count;) {
        if (state->incidents[k].cause != p->key || !notification_review(&n, &kind, k))
            k++;
    }
    return p->is_found || find_incident(s, p, 0) != NULL;
}

/* The start is durable, so that restarts do not postpone the page about a first backup that never comes. */
static void update_backup_expectation(struct server_alerts *s) {
    const int64_t since = s->backups.interval_ms == 0 ? 0
                          : s->backups.since == 0     ? s->now
                                                      : MIN(s->backups.since, s->now);
    s->watch->state.is_changed |= since != s->backups.since;
    s->backups.since = since;
}

void server_alerts_check(struct server_alerts *s, struct server_checks checks, int64_t now) {
    s->now = now;
    s->first_check_at = s->first_check_at == 0 ? now : MIN(s->first_check_at, now);
    update_backup_expectation(s);
    for (struct problem *p = s->problems; p < s->problems + s->count; p++)
        p->is_found = p->is_within_margin = false;
    if (s->count + s->watch->alerts->count > 0)
        checks.run(checks.ctx, 0, note_finding, s);
    if (s->count > 0)
        checks.run(checks.ctx, CLEAR_MARGIN_PERCENT, note_within_margin, s);
    for (size_t i = s->count; i-- > 0;) {
        if (!review(s, &s->problems[i]))
            s->problems[i] = s->problems[--s->count];
    }
    if (s->watch->state.is_changed)
        save(s);
}

void server_alerts_save_failing_receivers(struct server_alerts *s) {
    if (alerts_post_reachability(s->post)->is_changed)
        save(s);
}

/* -- the settings ---------------------------------------------------------------------------- */

void server_alerts_configure(struct server_alerts *s, const struct alert_routing *routing) {
    struct alert_list *next = alert_list_new(buf_span(&routing->server));
    s->chat = routing->chat;
    for (size_t k = s->watch->state.count; k-- > 0;) {
        struct notifier n = notifier_of(s, service_now(s->service));
        notification_retire(&n, &server_problem, k, next);
    }
    alert_list_unref(s->watch->alerts);
    s->watch->alerts = next;
}

struct server_alerts *server_alerts_new(struct service *service, struct alerts_post *post,
                                        const struct alert_routing *routing) {
    struct server_alerts *s = mem_alloc(sizeof *s);
    s->service = service;
    s->post = post;
    s->watch = watch_new(&(struct queue_view){.name = span_str("")});
    s->watch->inherited_kinds = UINT32_MAX;
    if (gethostname(s->host, sizeof s->host - 1) != 0 || !span_is_utf8(span_str(s->host)))
        snprintf(s->host, sizeof s->host, "unknown");
    server_alerts_configure(s, routing);
    restore(s);
    return s;
}

void server_alerts_free(struct server_alerts *s) {
    watch_free(s->watch);
    free(s);
}

struct watch *server_alerts_watch(const struct server_alerts *s) {
    return s->watch;
}

const char *server_alerts_host(const struct server_alerts *s) {
    return s->host;
}

void server_alerts_set_backup_interval(struct server_alerts *s, int64_t interval_ms) {
    s->backups.interval_ms = interval_ms;
}

struct backup_expectation server_alerts_backup_expectation(const struct server_alerts *s) {
    return s->backups;
}

int64_t server_alerts_problem_since(struct server_alerts *s, enum problem_kind kind,
                                    const char *subject) {
    const struct problem *p = find_problem(s, key_of(kind, span_str(subject)));
    return p != NULL ? p->since : 0;
}
