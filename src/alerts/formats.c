#include "alerts/formats.h"

#include "alerts/state.h"
#include "base/json_member.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* The receivers count characters, of which a text has no more than bytes. */
enum {
    SLACK_HEADER_MAX = 150,
    SLACK_TEXT_MAX = 3000,
    PAGERDUTY_SUMMARY_MAX = 1024,
    /* These keep a whole card under the 28 KB that Teams accepts. */
    CAUSES_MAX = 5,
    SUMMARY_MAX = 1024,
    TEXT_MAX = 320,
    LINK_MAX = 1024,
};
#define ELLIPSIS "\xe2\x80\xa6"
#define WORD_JOINER "\xe2\x81\xa0"

/* -- the content, which all formats share ---------------------------------------------------- */

struct cause {
    char title[TEXT_MAX + 1], count[TEXT_MAX + 1];
    char trigger[TEXT_MAX + 1]; /* may be empty */
    struct span culprit, link;
};

struct content {
    struct span summary, kind, source, link;
    char footer[TEXT_MAX + 1]; /* may be empty */
    struct cause causes[CAUSES_MAX];
    size_t count;
    bool is_approval; /* it asks for one, and reports no failure */
};

static void add_text(char *text, size_t size, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Appends as many whole characters as fit. */
static void add_text(char *text, size_t size, const char *format, ...) {
    char added[2 * TEXT_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(added, sizeof added, format, args);
    va_end(args);
    const size_t n = strlen(text);
    const struct span kept = span_cut_utf8(span_str(added), size - 1 - n);
    memcpy(text + n, kept.p, kept.n);
    text[n + kept.n] = '\0';
}

/* The arguments for "%.*s". */
#define SPAN_ARGS(s) (int)(s).n, (s).n > 0 ? (const char *)(s).p : ""

static struct span read_link(const struct json *object, struct span desk_url) {
    const struct span link = member_text(object, "link");
    const bool is_own = desk_url.n > 0 && link.n > desk_url.n && link.n <= LINK_MAX &&
                        memcmp(link.p, desk_url.p, desk_url.n) == 0 && link.p[desk_url.n] == '/';
    return is_own ? link : span_of(NULL, 0);
}

/* "3 dead letters, 20 retrying, versions 1.5 and 1.4" */
static void read_counts(const struct json *v, struct cause *c) {
    const int64_t dead = member_integer(v, "count", 0), retrying = member_integer(v, "retrying", 0);
    const int64_t redriving = member_integer(v, "redriving", 0);
    if (dead != 0 || retrying + redriving == 0)
        add_text(c->count, sizeof c->count, "%" PRId64 " dead letter%s", dead,
                 dead == 1 ? "" : "s");
    if (redriving != 0)
        add_text(c->count, sizeof c->count, "%s%" PRId64 " being redriven", dead != 0 ? ", " : "",
                 redriving);
    if (retrying != 0)
        add_text(c->count, sizeof c->count, "%s%" PRId64 " retrying",
                 c->count[0] != '\0' ? ", " : "", retrying);
    const struct json *versions = member_array(v, "versions");
    for (size_t i = 0, n = json_count(versions); i < n; i++) {
        const struct json *version = json_at(versions, i);
        if (json_is(version, JSON_STRING))
            add_text(c->count, sizeof c->count, "%s %.*s",
                     i > 0   ? " and"
                     : n > 1 ? ", versions"
                             : ", version",
                     SPAN_ARGS(json_string(version)));
    }
}

/* A cause group, a stopped redrive or a stalled partition. */
static void read_cause(const struct json *v, struct span desk_url, bool is_approval,
                       struct cause *c) {
    const struct span title = member_text(v, "title");
    c->culprit = member_text(v, "culprit");
    c->link = read_link(v, desk_url);
    if (json_get(v, "redrive") != NULL) {
        add_text(c->title, sizeof c->title, "Redrive %" PRId64 ": %.*s",
                 member_integer(v, "redrive", 0), SPAN_ARGS(title));
        add_text(c->count, sizeof c->count, "%" PRId64 " %s", member_integer(v, "remaining", 0),
                 is_approval ? "waiting" : "not sent");
    } else if (json_get(v, "partition") != NULL) {
        const struct span group = member_text(v, "group"), topic = member_text(v, "topic");
        add_text(c->title, sizeof c->title, "%.*s on %.*s, partition %" PRId64, SPAN_ARGS(group),
                 SPAN_ARGS(topic), member_integer(v, "partition", 0));
        add_text(c->count, sizeof c->count, "lag %" PRId64, member_integer(v, "lag", 0));
    } else {
        const struct span distinction = member_text(v, "distinction");
        const struct span trigger = member_text(v, "trigger");
        if (distinction.n > 0) /* first, so that no cut removes it */
            add_text(c->title, sizeof c->title, "[%.*s] ", SPAN_ARGS(distinction));
        add_text(c->title, sizeof c->title, "%.*s", SPAN_ARGS(title));
        read_counts(v, c);
        if (trigger.n > 0)
            add_text(c->trigger, sizeof c->trigger, "Likely trigger: %.*s", SPAN_ARGS(trigger));
    }
}

static void read_causes(const struct json *causes, struct span desk_url, struct content *c) {
    for (size_t i = 0; c->count < CAUSES_MAX && i < json_count(causes); i++)
        read_cause(json_at(causes, i), desk_url, c->is_approval, &c->causes[c->count++]);
}

/* The result borrows from the document. */
static void read_content(const struct json *document, struct span desk_url, struct content *c) {
    const struct json *retrying = member_array(document, "retrying_causes");
    const struct span owner = member_text(document, "owner"), fix = member_text(document, "fix");
    *c = (struct content){
        .summary = member_text(document, "summary"),
        .kind = member_text(document, "kind"),
        .source = member_text(document, json_get(document, "server") != NULL ? "server" : "queue"),
        .link = read_link(document, desk_url),
        .is_approval = member_is_true(document, "awaiting_approval")};
    read_causes(retrying, desk_url, c);
    read_causes(member_array(document, "causes"), desk_url, c);
    const int64_t total =
        (int64_t)json_count(retrying) + (uint32_t)member_integer(document, "causes_total", 0);
    if (total > (int64_t)c->count)
        add_text(c->footer, sizeof c->footer, "And %" PRId64 " more.%s", total - (int64_t)c->count,
                 owner.n > 0 ? " " : "");
    if (owner.n > 0)
        add_text(c->footer, sizeof c->footer, "Owner: %.*s", SPAN_ARGS(owner));
    if (fix.n > 0)
        add_text(c->footer, sizeof c->footer, "Fix: %.*s", SPAN_ARGS(fix));
}

/* The replacement of an ASCII character that the receiver would interpret; NULL if it needs none. */
static const char *escape_of(enum alert_format format, struct span text, size_t i) {
    const uint8_t c = text.p[i];
    if (c < ' ' || c == 0x7f)
        return " ";
    if (format == ALERT_SLACK)
        return c == '&' ? "&amp;" : c == '<' ? "&lt;" : c == '>' ? "&gt;" : NULL;
    /* Cards evaluate {{DATE(...)}} and {{TIME(...)}} even where they ignore Markdown. */
    if (format == ALERT_TEAMS && c == '{' && i + 1 < text.n && text.p[i + 1] == '{')
        return "{" WORD_JOINER;
    return NULL;
}

/* Appends the escaped text as one line. If it needs more than `max` bytes, cuts it and returns false. */
static bool add_escaped(enum alert_format format, struct span text, size_t max, struct buf *out) {
    const size_t start = out->n;
    size_t cut = start;
    for (size_t i = 0; i < text.n; i++) {
        if ((text.p[i] & 0xc0) != 0x80 && out->n - start + strlen(ELLIPSIS) <= max)
            cut = out->n;
        const char *escape = escape_of(format, text, i);
        buf_add_span(out, escape != NULL ? span_str(escape) : span_of(text.p + i, 1));
        if (out->n - start > max) {
            out->n = cut;
            buf_add_str(out, ELLIPSIS);
            return false;
        }
    }
    return true;
}

/* The receivers refuse empty texts. Returns false if it has cut the text. */
static bool put_escaped(struct json_writer *w, const char *name, enum alert_format format,
                        struct span text, size_t max) {
    struct buf escaped = {.max = SIZE_MAX};
    const bool is_whole = add_escaped(format, text.n > 0 ? text : span_str("-"), max, &escaped);
    member_put_text(w, name, buf_span(&escaped));
    buf_release(&escaped);
    return is_whole;
}

/* "TITLE (in CULPRIT, 3 dead letters). TRIGGER" */
static void add_cause_line(const struct cause *c, bool omits_title, struct buf *out) {
    const struct span culprit = span_cut_utf8(c->culprit, TEXT_MAX);
    buf_printf(out, "%s (%s%.*s%s%s)", omits_title ? "Cause" : c->title, culprit.n > 0 ? "in " : "",
               SPAN_ARGS(culprit), culprit.n > 0 ? ", " : "", c->count);
    if (c->trigger[0] != '\0')
        buf_printf(out, ". %s", c->trigger);
}

/* One line for a notification: the summary and the first cause. */
static void put_headline(struct json_writer *w, const char *name, enum alert_format format,
                         const struct content *c, size_t max) {
    struct buf line = {.max = SIZE_MAX};
    buf_add_span(&line, c->summary);
    if (c->count > 0) {
        buf_add_str(&line, ". ");
        const int kind = alert_kind_parse(c->kind);
        const bool leads_with_title = kind >= 0 && alert_reports_recovery((enum alert_kind)kind);
        add_cause_line(&c->causes[0], leads_with_title, &line);
    }
    put_escaped(w, name, format, buf_span(&line), max);
    buf_release(&line);
}

static void begin_typed(struct json_writer *w, const char *type) {
    json_begin(w, '{');
    member_put_text(w, "type", span_str(type));
}

static void begin_array(struct json_writer *w, const char *name) {
    json_name(w, name);
    json_begin(w, '[');
}

/* -- Slack: Block Kit for an incoming webhook ------------------------------------------------ */

static bool slack_plain_text(struct json_writer *w, struct span text, size_t max) {
    begin_typed(w, "plain_text");
    const bool is_whole = put_escaped(w, "text", ALERT_SLACK, text, max);
    member_put_flag(w, "emoji", false);
    json_end(w, '}');
    return is_whole;
}

static bool slack_block(struct json_writer *w, const char *type, struct span text, size_t max) {
    begin_typed(w, type);
    json_name(w, "text");
    const bool is_whole = slack_plain_text(w, text, max);
    json_end(w, '}');
    return is_whole;
}

static void slack_link(struct json_writer *w, struct span link, const char *label) {
    struct buf text = {.max = SIZE_MAX};
    buf_add_byte(&text, '<');
    add_escaped(ALERT_SLACK, link, SLACK_TEXT_MAX / 2, &text);
    buf_printf(&text, "|%s>", label);
    begin_typed(w, "mrkdwn");
    member_put_text(w, "text", buf_span(&text));
    member_put_flag(w, "verbatim", true);
    json_end(w, '}');
    buf_release(&text);
}

/* A line of small print; nothing if all parts are empty. */
static void slack_context(struct json_writer *w, struct span first, struct span second,
                          struct span link, const char *label) {
    if (first.n + second.n + link.n == 0)
        return;
    begin_typed(w, "context");
    begin_array(w, "elements");
    if (first.n > 0)
        slack_plain_text(w, first, TEXT_MAX);
    if (second.n > 0)
        slack_plain_text(w, second, TEXT_MAX);
    if (link.n > 0)
        slack_link(w, link, label);
    json_end(w, ']');
    json_end(w, '}');
}

static void write_slack(struct json_writer *w, const struct content *c) {
    put_headline(w, "text", ALERT_SLACK, c, SLACK_TEXT_MAX);
    member_put_flag(w, "mrkdwn", false);
    member_put_flag(w, "unfurl_links", false);
    member_put_flag(w, "unfurl_media", false);
    begin_array(w, "blocks");
    if (!slack_block(w, "header", c->summary, SLACK_HEADER_MAX))
        slack_block(w, "section", c->summary, SLACK_TEXT_MAX);
    for (const struct cause *cause = c->causes; cause < c->causes + c->count; cause++) {
        slack_block(w, "section", span_str(cause->title), SLACK_TEXT_MAX);
        if (cause->trigger[0] != '\0')
            slack_block(w, "section", span_str(cause->trigger), SLACK_TEXT_MAX);
        slack_context(w, cause->culprit, span_str(cause->count), cause->link, "Details");
    }
    slack_context(w, span_str(c->footer), span_of(NULL, 0), c->link, "Open in Nixie");
    json_end(w, ']');
}

/* -- Teams: an Adaptive Card for a workflow's webhook ---------------------------------------- */

static void teams_action(struct json_writer *w, struct span link, const char *title) {
    begin_typed(w, "Action.OpenUrl");
    member_put_text(w, "title", span_str(title));
    member_put_text(w, "url", link);
    json_end(w, '}');
}

enum teams_style { TEAMS_HEADING, TEAMS_TITLE, TEAMS_DETAIL };

/* A TextRun, because a TextBlock or a FactSet would interpret Markdown. */
static void teams_line(struct json_writer *w, enum teams_style style, struct span text,
                       struct span link) {
    if (text.n == 0)
        return;
    begin_typed(w, "RichTextBlock");
    member_put_text(w, "spacing", span_str(style == TEAMS_DETAIL ? "small" : "medium"));
    begin_array(w, "inlines");
    begin_typed(w, "TextRun");
    put_escaped(w, "text", ALERT_TEAMS, text, style == TEAMS_HEADING ? SUMMARY_MAX : TEXT_MAX);
    member_put_text(w, "size", span_str(style == TEAMS_HEADING ? "medium" : "default"));
    member_put_text(w, "weight", span_str(style == TEAMS_DETAIL ? "default" : "bolder"));
    if (link.n > 0) {
        member_put_text(w, "color", span_str("accent"));
        json_name(w, "selectAction");
        teams_action(w, link, "Details");
    }
    json_end(w, '}');
    json_end(w, ']');
    json_end(w, '}');
}

static void write_teams(struct json_writer *w, const struct content *c) {
    const struct span no_link = {0};
    member_put_text(w, "type", span_str("message"));
    begin_array(w, "attachments");
    json_begin(w, '{');
    member_put_text(w, "contentType", span_str("application/vnd.microsoft.card.adaptive"));
    json_name(w, "contentUrl"); /* some workflows require it */
    json_put_null(w);
    json_name(w, "content");
    begin_typed(w, "AdaptiveCard");
    member_put_text(w, "version", span_str("1.2"));
    begin_array(w, "body");
    teams_line(w, TEAMS_HEADING, c->summary, no_link);
    for (const struct cause *cause = c->causes; cause < c->causes + c->count; cause++) {
        teams_line(w, TEAMS_TITLE, span_str(cause->title), no_link);
        teams_line(w, TEAMS_DETAIL, span_str(cause->trigger), no_link);
        teams_line(w, TEAMS_DETAIL, cause->culprit, no_link);
        teams_line(w, TEAMS_DETAIL, span_str(cause->count), cause->link);
    }
    teams_line(w, TEAMS_DETAIL, span_str(c->footer), no_link);
    json_end(w, ']');
    begin_array(w, "actions");
    if (c->link.n > 0)
        teams_action(w, c->link, "Open in Nixie");
    json_end(w, ']');
    json_end(w, '}');
    json_end(w, '}');
    json_end(w, ']');
}

/* -- PagerDuty: Events API v2 ---------------------------------------------------------------- */

static void pagerduty_link(struct json_writer *w, struct span link, const char *text) {
    if (link.n == 0)
        return;
    json_begin(w, '{');
    member_put_text(w, "href", link);
    member_put_text(w, "text", span_str(text));
    json_end(w, '}');
}

static void write_pagerduty(struct json_writer *w, const struct alert_event *event,
                            const struct json *document, const struct content *c) {
    member_put_text(w, "routing_key", span_str(event->alert->routing_key));
    member_put_text(w, "event_action", span_str(event->resolves ? "resolve" : "trigger"));
    member_put_text(w, "dedup_key", span_str(incident_key_of(event->incident).text));
    if (event->resolves)
        return;
    json_name(w, "payload");
    json_begin(w, '{');
    put_headline(w, "summary", ALERT_PAGERDUTY, c, PAGERDUTY_SUMMARY_MAX);
    put_escaped(w, "source", ALERT_PAGERDUTY, c->source, TEXT_MAX);
    put_escaped(w, "class", ALERT_PAGERDUTY,
                c->is_approval ? span_str("awaiting_approval") : c->kind, TEXT_MAX);
    const bool is_info = c->is_approval || span_equal_str(c->kind, "test");
    member_put_text(w, "severity", span_str(is_info ? "info" : "error"));
    json_name(w, "custom_details");
    json_put_raw(w, json_is(document, JSON_OBJECT) ? event->document : span_str("{}"));
    json_end(w, '}');
    member_put_text(w, "client", span_str("Nixie"));
    begin_array(w, "links");
    pagerduty_link(w, c->link, "Open in Nixie");
    for (size_t i = 0; i < c->count; i++) {
        char text[32];
        snprintf(text, sizeof text, "Cause %zu", i + 1);
        if (!span_equal(c->causes[i].link, c->link))
            pagerduty_link(w, c->causes[i].link, text);
    }
    json_end(w, ']');
}

void alert_event_write(const struct alert_event *event, struct span desk_url, struct buf *out) {
    if (event->alert->format == ALERT_JSON) {
        buf_add_span(out, event->document);
        return;
    }
    struct json *document = json_parse_stored(event->document);
    struct content content;
    read_content(document, desk_url, &content);
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    if (event->alert->format == ALERT_SLACK)
        write_slack(&w, &content);
    else if (event->alert->format == ALERT_TEAMS)
        write_teams(&w, &content);
    else
        write_pagerduty(&w, event, document, &content);
    json_end(&w, '}');
    json_free(document);
}
