#include "cli/policy/removals.h"

#include "base/json_member.h"
#include "base/number.h"
#include "cli/ask.h"
#include "cli/text.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const struct wording {
    const char *kind, *noun, *suffix;
} WORDINGS[] = {
    {"dead", "dead letter", ""},
    {"overflow", "pending message", " because of the length limit"},
    {"succeeded", "succeeded message", ""},
    {"sent", "sent letter", ""},
    {"idle", "pending message", " if the queue stays unused"},
    {NULL, "message", ""},
};

static void warn(const struct cli *cli, struct span queue, const struct buf *text) {
    struct buf line = {.max = SIZE_MAX};
    text_escape(queue, TEXT_ONE_LINE, &line);
    buf_add_str(&line, ": ");
    text_escape(buf_span(text), TEXT_ONE_LINE, &line);
    (void)fflush(stdout);
    cli_error(cli, "warning: %.*s", (int)line.n, (const char *)line.p);
    buf_release(&line);
}

static void report_one(const struct cli *cli, const struct json *removal) {
    const struct wording *w = WORDINGS;
    while (w->kind != NULL && !span_equal_str(reply_text(removal, "kind"), w->kind))
        w++;
    const struct span queue = reply_text(removal, "queue");
    const uint64_t at_once = (uint64_t)reply_number(removal, "at_once", 0);
    const uint64_t later = (uint64_t)reply_number(removal, "within_day", 0);
    const uint64_t first = at_once > 0 ? at_once : later;
    const bool is_restorable = member_is_true(removal, "restorable");
    struct buf text = {.max = SIZE_MAX};
    buf_printf(&text, "this change %s %s%s %s%s",
               is_restorable ? "discards" : "permanently deletes",
               member_is_true(removal, "lower_bound") ? "at least " : "",
               number_grouped(first).text, w->noun, first == 1 ? "" : "s");
    if (at_once > 0 && later > 0)
        buf_printf(&text, " at once, and %s more", number_grouped(later).text);
    buf_printf(&text, "%s%s", later > 0 ? " within a day" : "", w->suffix);
    if (is_restorable) {
        buf_add_str(
            &text, "; to undo that within 24 hours, correct the setting and run: nixie undiscard ");
        text_add_shell_word(queue, &text);
        buf_add_str(&text, " --policy");
    }
    warn(cli, queue, &text);
    buf_release(&text);
}

bool removals_report(const struct cli *cli, const struct json *reply) {
    const struct json *removals = json_get(reply, "removals");
    const size_t count = json_is(removals, JSON_ARRAY) ? json_count(removals) : 0;
    for (size_t i = 0; i < count; i++)
        report_one(cli, json_at(removals, i));
    return count > 0;
}

static void run_dry(struct remote *r, const struct remote *change, const char *method,
                    bool lists_removals) {
    remote_begin(r);
    buf_add_span(&r->path, buf_span(&change->path));
    buf_add_span(&r->body, buf_span(&change->body));
    remote_query(r, "dry_run", "true");
    remote_query(r, "removals", lists_removals ? "true" : NULL);
    remote_run(r, method, 0);
}

/* Unlike a refusal of the change, this would not stop the change itself. */
static bool refuses_preview(const struct remote *r) {
    const struct json *errors = member_array(r->reply, "errors");
    if (json_count(errors) == 0 ||
        !span_equal_str(reply_text(json_at(errors, 0), "field"), "removals"))
        return false;
    cli_error(r->cli, "warning: the server does not say which messages this change removes");
    return true;
}

bool removals_preview_queue(const struct remote *change, const char *method) {
    struct remote r;
    remote_init(&r, change->cli);
    r.repeats_writes = true;
    run_dry(&r, change, method, true);
    const bool removes = refuses_preview(&r) || removals_report(r.cli, r.reply);
    remote_release(&r);
    return removes;
}

bool removals_preview_definitions(const struct remote *change) {
    struct remote r;
    remote_init(&r, change->cli);
    r.repeats_writes = true;
    run_dry(&r, change, "POST", false);
    const bool removes = removals_report(r.cli, r.reply);
    remote_release(&r);
    return removes;
}

bool removals_preview_pattern(const struct cli *cli, struct span policy) {
    struct remote r;
    remote_init(&r, cli);
    remote_begin(&r);
    buf_add_str(&r.path, "/definitions");
    buf_printf(&r.body, "{\"policies\":[%.*s]}", (int)policy.n, (const char *)policy.p);
    const bool removes = removals_preview_definitions(&r);
    remote_release(&r);
    return removes;
}

/* A script that captures the output may have inherited the terminal as its input, and would hide the question. */
int removals_confirm(const struct cli *cli, bool is_sure) {
    if (is_sure)
        return -1;
    if (!isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
        return cli_usage_error(
            cli, "the change removes stored messages; without a terminal it needs --yes");
    return ask_yes(cli, "Apply the change?");
}
