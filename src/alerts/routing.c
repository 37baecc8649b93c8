#include "alerts/routing.h"

#include "base/encoding.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "model/policy/effective_policy.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PAGERDUTY_URL "https://events.pagerduty.com/v2/enqueue"
#define FIRST_ALERT "alerts[0]."

/* A receiver's first kind is one that reports a recovery. */
static const enum alert_kind inherited_kinds[ALERTS_INHERITED_MAX] = {
    ALERT_OBJECTIVE, ALERT_UNHEALTHY, ALERT_NEW_GROUP, ALERT_REGRESSED_GROUP};

const char *receiver_role_name(enum receiver_role role) {
    return role == RECEIVER_PAGER ? "pager" : "chat";
}

enum receiver_role receiver_role_of(enum alert_kind kind, bool sends_all_to_chat) {
    return kind == ALERT_OBJECTIVE && !sends_all_to_chat ? RECEIVER_PAGER : RECEIVER_CHAT;
}

bool trusted_origins_contain(const struct trusted_origins *trusted, const struct url_origin *o) {
    for (size_t i = 0; i < trusted->count; i++) {
        if (url_origin_equal(&trusted->items[i], o))
            return true;
    }
    return false;
}

static struct json *parse_setting(struct span text, struct field_errors *errors) {
    struct json_error error;
    struct json *value = json_parse(text, &error);
    if (value == NULL)
        field_error_add(errors, "", "", "bad_encoding", "invalid JSON at line %d, column %d: %s",
                        error.line, error.column, error.text);
    return value;
}

/* -- pager and chat -------------------------------------------------------------------------- */

/* What follows "FORMAT:", without white space and one pair of quotes around it. */
static struct span trim_target(struct span text) {
    text = encoding_trim(text);
    const bool is_quoted =
        text.n >= 2 && (text.p[0] == '"' || text.p[0] == '\'') && text.p[text.n - 1] == text.p[0];
    return is_quoted ? span_of(text.p + 1, text.n - 2) : text;
}

/* Returns the receiver as a JSON object whose members are not checked yet, or NULL with an error. */
static struct json *parse_receiver(struct span text, struct field_errors *errors) {
    if (span_starts_with(text, "{"))
        return parse_setting(text, errors);
    const uint8_t *colon = text.n > 0 ? memchr(text.p, ':', text.n) : NULL;
    const struct span format = span_of(text.p, colon != NULL ? (size_t)(colon - text.p) : 0);
    const int choice = alert_format_parse(format);
    if (choice < 0 || !span_is_utf8(text)) {
        field_error_add(errors, "", "", "wrong_type",
                        "must be pagerduty:KEY, slack:URL, teams:URL, json:URL or a JSON object");
        return NULL;
    }
    struct buf object = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &object);
    json_begin(&w, '{');
    member_put_text(&w, "format", format);
    member_put_text(&w, choice == ALERT_PAGERDUTY ? "routing_key" : "url",
                    trim_target(span_of(colon + 1, text.n - format.n - 1)));
    json_end(&w, '}');
    struct json *receiver = parse_setting(buf_span(&object), errors);
    buf_release(&object);
    return receiver;
}

static bool applies_only_to_queues(struct span member) {
    return span_equal_str(member, "values") || span_equal_str(member, "share_incidents");
}

/* Writes the receiver's alert of one kind. */
static void put_alert(const struct json *receiver, enum alert_kind kind, bool is_for_server,
                      struct json_writer *w) {
    json_begin(w, '{');
    member_put_text(w, "kind", span_str(alert_kind_name(kind)));
    for (size_t i = 0; i < json_count(receiver); i++) {
        const struct span name = json_name_at(receiver, i);
        /* For causes, that interval would delay the next one instead of repeating the last. */
        if (span_equal_str(name, "kind") || (is_for_server && applies_only_to_queues(name)) ||
            (alert_is_about_causes(kind) && span_equal_str(name, "repeat_seconds")))
            continue;
        member_put_name(w, name);
        json_put_value(w, json_member_at(receiver, i));
    }
    const int format = json_get(receiver, "format") != NULL
                           ? alert_format_parse(member_text(receiver, "format"))
                           : ALERT_JSON;
    if (format == ALERT_PAGERDUTY && json_get(receiver, "url") == NULL)
        member_put_text(w, "url", span_str(PAGERDUTY_URL));
    if ((format == ALERT_PAGERDUTY || format == ALERT_JSON) && kind == ALERT_OBJECTIVE &&
        json_get(receiver, "share_incidents") == NULL)
        member_put_flag(w, "share_incidents", true);
    json_end(w, '}');
}

/* Appends an array with that one alert. */
static void add_single_alert(const struct json *receiver, enum alert_kind kind, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '[');
    put_alert(receiver, kind, false, &w);
    json_end(&w, ']');
}

static struct alert alert_of(const struct json *receiver) {
    struct buf text = {.max = SIZE_MAX};
    struct alert alert;
    add_single_alert(receiver, ALERT_OBJECTIVE, &text);
    (void)alerts_read(buf_span(&text), &alert, 1);
    buf_release(&text);
    return alert;
}

static void add_queue_alerts(struct json *const *receivers, bool sends_all_to_chat,
                             struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < ALERTS_INHERITED_MAX; i++) {
        const struct json *receiver =
            receivers[receiver_role_of(inherited_kinds[i], sends_all_to_chat)];
        if (receiver != NULL)
            put_alert(receiver, inherited_kinds[i], false, &w);
    }
    json_end(&w, ']');
}

void alert_routing_init(struct alert_routing *r, const struct alerts_settings *settings) {
    *r = (struct alert_routing){.queues.max = SIZE_MAX,
                                .external_queues.max = SIZE_MAX,
                                .server.max = SIZE_MAX,
                                .allows_private = settings->allows_private};
    const struct span *texts = settings->receivers;
    if (texts[RECEIVER_PAGER].n + texts[RECEIVER_CHAT].n == 0)
        return;
    struct json *receivers[RECEIVER_ROLES] = {0};
    struct json_writer w;
    json_writer_init(&w, &r->server);
    json_begin(&w, '[');
    for (enum receiver_role role = 0; role < RECEIVER_ROLES; role++) {
        if (texts[role].n == 0)
            continue;
        receivers[role] = parse_receiver(texts[role], &(struct field_errors){0});
        const struct alert alert = alert_of(receivers[role]);
        const uint64_t id = alert_receiver_id(&alert);
        r->trusted.count += url_origin_parse(alert.url, &r->trusted.items[r->trusted.count]);
        if (id != r->pager) /* a chat that is also the pager gets each problem once */
            put_alert(receivers[role], ALERT_UNHEALTHY, true, &w);
        *(role == RECEIVER_PAGER ? &r->pager : &r->chat) = id;
    }
    json_end(&w, ']');
    add_queue_alerts(receivers, false, &r->queues);
    if (receivers[RECEIVER_CHAT] != NULL) /* otherwise only the pager can tell somebody */
        add_queue_alerts(receivers, true, &r->external_queues);
    for (enum receiver_role role = 0; role < RECEIVER_ROLES; role++)
        json_free(receivers[role]);
}

void alert_routing_release(struct alert_routing *r) {
    buf_release(&r->queues);
    buf_release(&r->external_queues);
    buf_release(&r->server);
}

/* -- a queue's alerts ------------------------------------------------------------------------ */

static uint32_t kind_bit(const struct json *alert) {
    const int kind = alert_kind_parse(member_text(alert, "kind"));
    assert(kind >= 0);
    return UINT32_C(1) << kind;
}

static uint32_t kinds_of(const struct json *alerts) {
    uint32_t kinds = 0;
    for (size_t i = 0; i < json_count(alerts); i++)
        kinds |= kind_bit(json_at(alerts, i));
    return kinds;
}

static void put_kinds(const struct json *alerts, uint32_t kinds, struct json_writer *w) {
    for (size_t i = 0; i < json_count(alerts); i++) {
        if (kind_bit(json_at(alerts, i)) & kinds)
            json_put_value(w, json_at(alerts, i));
    }
}

bool alert_routing_sends_all_to_chat(const struct alert_routing *r,
                                     const struct effective_policy *p) {
    return p->is_external && r->external_queues.n > 0;
}

/* Appends nothing if the queue inherits nothing. */
static uint32_t merge(const struct alert_routing *r, const struct effective_policy *p,
                      bool includes_own, struct buf *out) {
    const struct span own_text = p->texts.alerts,
                      server_text = buf_span(
                          alert_routing_sends_all_to_chat(r, p) ? &r->external_queues : &r->queues);
    if (server_text.n == 0)
        return 0;
    struct json *own = json_parse_stored(own_text), *server = json_parse_stored(server_text);
    const bool is_exempt = own != NULL && json_count(own) == 0;
    const uint32_t inherited = is_exempt ? 0 : kinds_of(server) & ~kinds_of(own);
    if (own == NULL) {
        buf_add_span(out, server_text);
    } else if (inherited != 0) {
        struct json_writer w;
        json_writer_init(&w, out);
        json_begin(&w, '[');
        put_kinds(own, includes_own ? UINT32_MAX : 0, &w);
        put_kinds(server, inherited, &w);
        json_end(&w, ']');
    }
    json_free(server);
    json_free(own);
    return inherited;
}

uint32_t alert_routing_inherited(const struct alert_routing *r, const struct effective_policy *p,
                                 struct buf *out) {
    return merge(r, p, false, out);
}

uint32_t alert_routing_effective(const struct alert_routing *r, const struct effective_policy *p,
                                 struct buf *out) {
    const uint32_t inherited = merge(r, p, true, out);
    if (inherited == 0)
        buf_add_span(out, p->texts.alerts);
    return inherited;
}

/* -- validation ------------------------------------------------------------------------------ */

void alert_routing_check_urls(const struct alert_routing *r, struct span text,
                              struct field_errors *errors) {
    const struct address_rules rules = {.level = ADDRESSES_NOT_PRIVATE};
    struct alert *alerts = mem_alloc(ALERTS_MAX * sizeof *alerts);
    const size_t count = alerts_read(text, alerts, ALERTS_MAX);
    for (size_t i = 0; i < count; i++) {
        char field[48];
        snprintf(field, sizeof field, "alerts[%zu].url", i);
        struct url_origin origin;
        if (!url_origin_parse(alerts[i].url, &origin))
            field_error_add(errors, "", field, "out_of_range", "must be a URL with a host");
        else if (origin.is_literal && !r->allows_private &&
                 !trusted_origins_contain(&r->trusted, &origin) &&
                 address_check(&rules, &origin.address, origin.is_tls) != ADDRESS_ALLOWED)
            field_error_add(errors, "", field, "not_allowed",
                            "must not be a private address, unless the server is started with "
                            "--alerts-private");
    }
    free(alerts);
}

static void check_alerts(struct span text, struct field_errors *errors) {
    struct json *alerts = parse_setting(text, errors);
    if (errors->count == 0)
        alerts_check(alerts, errors);
    json_free(alerts);
    if (errors->count > 0)
        return;
    struct buf unused = {.max = SIZE_MAX};
    alerts_unmask(text, span_of(NULL, 0), &unused, errors); /* refuses masks */
    buf_release(&unused);
    alert_routing_check_urls(&(struct alert_routing){.allows_private = true}, text, errors);
}

void receiver_check(enum receiver_role role, struct span text, struct field_errors *errors) {
    struct json *receiver = parse_receiver(text, errors);
    if (receiver == NULL)
        return;
    /* An object may be a copy of an alert, with its kind. */
    const enum alert_kind kind = role == RECEIVER_PAGER ? ALERT_OBJECTIVE : ALERT_UNHEALTHY;
    if (json_get(receiver, "kind") != NULL &&
        !span_equal_str(member_text(receiver, "kind"), alert_kind_name(kind)))
        field_error_add(errors, "", "kind", "out_of_range", "must be %s, or be omitted",
                        alert_kind_name(kind));
    struct buf alerts = {.max = SIZE_MAX};
    add_single_alert(receiver, kind, &alerts);
    check_alerts(buf_span(&alerts), errors);
    buf_release(&alerts);
    json_free(receiver);
    for (struct field_error *e = errors->items; e < errors->items + errors->count; e++) {
        if (span_starts_with(span_str(e->field), FIRST_ALERT))
            memmove(e->field, e->field + strlen(FIRST_ALERT),
                    sizeof e->field - strlen(FIRST_ALERT));
    }
}
