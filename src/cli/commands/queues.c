/* nixie queues: the list, one queue, its policy, its end. */
#include "base/encoding.h"
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/policy/queue_tables.h"
#include "cli/policy/removals.h"
#include "cli/policy/setting_names.h"
#include "cli/policy/settings_patch.h"
#include "cli/remote.h"
#include "cli/shared/queue_details.h"
#include "cli/shared/queue_state.h"
#include "cli/shared/queue_walk.h"
#include "cli/suggested_command.h"
#include "cli/text.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { POLICY_BYTES_MAX = 64 * 1024, NOTES_BYTES_MAX = 4096 };

static void add_name(struct out *o, const struct json *queue) {
    out_cell_pair(o, queue, "queue", "  (deleted ", "deleted_at", ")");
}

/* They wait for somebody's decision. */
static enum colour colour_of_dead(struct span text) {
    return text.n > 0 && text.p[0] >= '1' && text.p[0] <= '9' ? COLOUR_BAD : COLOUR_NONE;
}

static void add_state(struct out *o, const struct json *queue) {
    out_cell(o, span_str(queue_state(queue)));
}

static enum colour colour_of_state(struct span text) {
    return bad_health_name(text) != NULL || span_equal_str(text, "no worker") ? COLOUR_BAD
                                                                              : COLOUR_NONE;
}

static const struct column columns[] = {
    {.title = "PENDING", .member = "counts.pending", .is_right = true, .gives_way = 2},
    {.title = "READY", .member = "counts.ready", .is_right = true},
    {.title = "PROCESSING", .member = "counts.processing", .is_right = true, .gives_way = 1},
    {.title = "PARKED", .member = "counts.parked", .is_right = true, .spare = 1},
    {.title = "DEAD", .member = "dead_letters", .colour = colour_of_dead, .is_right = true},
    {.title = "SUCCEEDED", .member = "counts.succeeded", .is_right = true, .gives_way = 3},
    {.title = "BYTES", .member = "bytes", .is_right = true, .spare = 2},
    {.title = "STATE", .cell = add_state, .colour = colour_of_state, .spare = 3},
    {.title = "ROLE", .member = "role", .spare = 4, .needs_terminal = true},
    {.title = "REASON", .member = "role_reason", .spare = 5, .needs_terminal = true},
    {.title = "QUEUE", .cell = add_name, .is_name = true},
};

struct listing {
    struct out out;
    struct buf notes;   /* lines about the first queues that are unhealthy or hold work back */
    struct buf notices; /* the same for unseen failures, which must not displace those */
    int64_t retrying;
};

static void add_note(struct buf *lines, const struct json *queue, struct span summary) {
    if (summary.n == 0 || lines->n > NOTES_BYTES_MAX)
        return;
    text_escape(reply_text(queue, "queue"), TEXT_ONE_LINE, lines);
    buf_add_str(lines, ": ");
    text_escape(summary, TEXT_ONE_LINE, lines);
    buf_add_byte(lines, '\n');
}

static void add_unseen_failures(struct buf *lines, const struct json *queue) {
    const struct json *notice = json_get(queue, "unseen_failures");
    if (notice == NULL)
        return;
    struct buf text = {.max = SIZE_MAX};
    buf_add_span(&text, reply_text(notice, "summary"));
    buf_add_str(&text, ". Fix: ");
    buf_add_span(&text, reply_text(notice, "fix"));
    add_note(lines, queue, buf_span(&text));
    buf_release(&text);
}

static void print_notes(const struct cli *cli, struct span lines) {
    for (const uint8_t *end; lines.n > 0 && (end = memchr(lines.p, '\n', lines.n)) != NULL;) {
        const size_t n = (size_t)(end - lines.p);
        cli_note(cli, "%.*s", (int)n, (const char *)lines.p);
        lines = span_of(end + 1, lines.n - n - 1);
    }
}

static bool list_queue(void *ctx, const struct json *queue) {
    struct listing *l = ctx;
    out_item(&l->out, queue);
    out_flush_many(&l->out);
    const struct json *health = json_get(queue, "health");
    if (bad_health_name(reply_text(health, "state")) != NULL)
        add_note(&l->notes, queue, reply_text(health, "reason"));
    add_note(&l->notes, queue, reply_text(json_get(queue, "slowdown"), "summary"));
    add_unseen_failures(&l->notices, queue);
    l->retrying += reply_number(queue, "retrying", 0);
    return true;
}

static int list(struct remote *r) {
    struct listing l = {.notes.max = SIZE_MAX, .notices.max = SIZE_MAX};
    out_begin(&l.out, r->cli, true, OUT_COLUMNS(columns));
    bool is_table = r->cli->format == FORMAT_TABLE; /* programs may want the policies */
    int code = (is_table ? queue_walk_brief : queue_walk)(r, list_queue, &l);
    if (code < 0 && l.out.items == 0)
        cli_note(r->cli, "there are no queues yet");
    code = out_finish(&l.out, code < 0 ? CLI_DONE : code);
    if (is_table) {
        print_notes(r->cli, buf_span(&l.notes));
        print_notes(r->cli, buf_span(&l.notices));
    }
    if (is_table && l.retrying > 0 && isatty(STDOUT_FILENO))
        cli_note(r->cli, "retrying messages: %lld. `nixie groups --retrying` shows their causes",
                 (long long)l.retrying);
    buf_release(&l.notes);
    buf_release(&l.notices);
    return code;
}

static int get(struct remote *r, const char *queue) {
    remote_begin_queue(r, queue);
    return remote_call(r, "GET", queue);
}

static void add_value(struct out *o, const struct json *setting) {
    const struct json *value = json_get(setting, "value");
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (value != NULL)
        json_dump(value, &text);
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static int show_effective(struct remote *r, const char *queue) {
    static const struct column settings[] = {
        {.title = "SETTING", .member = "name"},
        {.title = "ORIGIN", .member = "origin"},
        {.title = "SOURCE", .member = "source"},
        {.title = "VALUE", .cell = add_value},
    };
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/effective");
    int code = remote_call(r, "GET", queue);
    if (code >= 0)
        return code;
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(settings));
    out_items(&o, json_get(r->reply, "settings"));
    return out_finish(&o, CLI_DONE);
}

static int send_policy(struct remote *r, const char *method, const char *queue, bool is_sure) {
    const int code = removals_preview_queue(r, method) ? removals_confirm(r->cli, is_sure) : -1;
    return code < 0 ? remote_call(r, method, queue) : code;
}

static int put(struct remote *r, const char *queue, const char *file, bool is_sure) {
    int code = input_read_text(r->cli, file, POLICY_BYTES_MAX, &r->body);
    if (code >= 0)
        return code;
    if (encoding_trim(buf_span(&r->body)).n == 0) {
        cli_error(r->cli, "%s: empty; use {} for the default policy", file);
        return CLI_FAILED;
    }
    return send_policy(r, "PUT", queue, is_sure);
}

/* Asks for the queue's name on the terminal. The fence is of what is shown. */
static int confirm(struct remote *r, const char *queue, int64_t *ret_fence) {
    if (!isatty(STDIN_FILENO))
        return cli_usage_error(
            r->cli, "--discard deletes messages permanently; without a terminal it needs --yes");
    int code = get(r, queue);
    if (code >= 0)
        return code;
    *ret_fence = reply_number(r->reply, "fence", OPTION_NOT_GIVEN);
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(span_str(queue), TEXT_ONE_LINE, &text);
    buf_add_str(&text, " holds ");
    const struct json *counts = json_get(r->reply, "counts");
    static const char *const names[] = {"pending", "processing", "parked", "dead"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct json *count = json_get(counts, names[i]);
        if (json_is(count, JSON_INTEGER))
            buf_printf(&text, "%lld %s, ", (long long)json_integer(count), names[i]);
    }
    buf_add_str(&text, "all of which will be discarded.\n"
                       "Type the queue's name to confirm: ");
    buf_add_byte(&text, '\0');
    code = ask_name(r->cli, (const char *)text.p, queue);
    buf_release(&text);
    return code;
}

static int delete (struct remote *r, const char *queue, bool is_discarding, bool is_sure,
                   int64_t fence) {
    int code = is_discarding && !is_sure ? confirm(r, queue, &fence) : -1;
    if (code >= 0)
        return code;
    remote_begin_queue(r, queue);
    if (is_discarding)
        remote_query(r, "discard", "true");
    if (fence != OPTION_NOT_GIVEN)
        remote_query_number(r, "fence", fence);
    return remote_call(r, "DELETE", queue);
}

static struct {
    const char *policy; /* a file */
    struct option_list sets;
    const char *etag, *reason;
    bool is_effective, is_adopting, is_deleting, is_discarding, is_sure;
    int64_t fence;
} given = {.fence = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "effective",
     .flag = &given.is_effective,
     .help = "show the settings in effect, each with its origin"},
    {.name = "put",
     .value = "FILE",
     .text = &given.policy,
     .help =
         "create the queue or replace its policy with the JSON in FILE (-: standard input); only null removes mask and push"},
    {.name = "set",
     .value = "NAME=VALUE",
     .list = &given.sets,
     .help = "change one setting and keep the others; null restores the default (repeatable)"},
    {.name = "adopt",
     .flag = &given.is_adopting,
     .help = "turn the messages that an error queue already holds into dead letters"},
    {.name = "if-match",
     .value = "ETAG",
     .text = &given.etag,
     .max = 64,
     .help = "with --set or --put: fail unless the queue's etag is still ETAG"},
    {.name = "reason",
     .value = "TEXT",
     .text = &given.reason,
     .max = LIMIT_AUDIT_REASON,
     .help = "with --set, --put or --adopt: the reason, for the audit log"},
    {.name = "delete",
     .flag = &given.is_deleting,
     .help = "delete the queue; fails if it has unfinished messages"},
    {.name = "discard",
     .flag = &given.is_discarding,
     .help = "with --delete: discard unfinished messages after confirmation, and record it"},
    {.name = "yes", .flag = &given.is_sure, .help = "do not ask for confirmation"},
    {.name = "fence",
     .value = "N",
     .number = &given.fence,
     .max = INT64_MAX,
     .help = "with --delete: fail if messages have arrived since fence (cutoff) N"},
    OPTION_END,
};

static void explain_refused_settings(const struct remote *r) {
    if (span_equal_str(reply_text(r->reply, "title"), "no such queue"))
        command_suggest_creating(r->cli, r->queue);
    const struct json *errors = json_get(r->reply, "errors");
    for (size_t i = 0; json_is(errors, JSON_ARRAY) && i < json_count(errors); i++) {
        const struct span field = reply_text(json_at(errors, i), "field"); /* a NUL follows it */
        struct buf name = {.max = SIZE_MAX};
        if (span_equal_str(reply_text(json_at(errors, i), "message"), "is not recognized") &&
            field.n > 0 && setting_name_suggest((const char *)field.p, &name))
            cli_note(r->cli, "did you mean %.*s?", (int)name.n, (const char *)name.p);
        buf_release(&name);
    }
}

static int change(struct remote *r, const char *queue) {
    remote_begin_queue(r, queue);
    remote_query(r, "reason", given.reason);
    if (given.etag != NULL)
        remote_header(r, "If-Match: ", given.etag);
    r->spelling = given.policy != NULL ? SPELLING_NUMBERS : SPELLING_UNITS;
    if (given.policy != NULL)
        return put(r, queue, given.policy, given.is_sure);
    int code = settings_patch_build(r->cli, &given.sets, &r->body);
    if (code >= 0)
        return code;
    code = send_policy(r, "PATCH", queue, given.is_sure);
    if (code >= 0)
        explain_refused_settings(r);
    return code;
}

static int adopt(struct remote *r, const char *queue) {
    int64_t count = 0, without_origin = 0, after = 0;
    do {
        remote_begin_queue(r, queue);
        buf_add_str(&r->path, "/adopt");
        remote_query_number(r, "after", after);
        remote_query(r, "reason", given.reason);
        const int code = remote_call(r, "POST", queue);
        if (code >= 0)
            return code;
        count += reply_number(r->reply, "adopted", 0);
        without_origin += reply_number(r->reply, "without_origin", 0);
        after = reply_number(r->reply, "next", 0);
    } while (after > 0);
    cli_note(r->cli, "messages adopted as dead letters: %lld", (long long)count);
    if (without_origin > 0)
        cli_note(
            r->cli,
            "%lld of them show no origin, so they are listed under %s, and their redrive needs --to",
            (long long)without_origin, queue);
    return get(r, queue);
}

static int run_queues(struct cli *cli, char **args) {
    const char *queue = args[0];
    bool is_changing = given.policy != NULL || given.sets.n > 0;
    if (queue == NULL && (is_changing || given.is_adopting || given.is_effective ||
                          given.is_deleting || given.is_discarding))
        return cli_usage_error(cli, "which queue?");
    if ((given.is_discarding || given.fence != OPTION_NOT_GIVEN) && !given.is_deleting)
        return cli_usage_error(cli, "%s requires --delete",
                               given.is_discarding ? "--discard" : "--fence");
    if (given.policy != NULL && given.is_deleting)
        return cli_usage_error(cli, "--put or --delete, not both");
    if (given.sets.n > 0 && (given.policy != NULL || given.is_deleting))
        return cli_usage_error(cli, "--set cannot be combined with --put or --delete");
    if (given.is_effective && (is_changing || given.is_deleting))
        return cli_usage_error(cli, "--effective cannot be combined with a change");
    if (given.is_adopting && (given.is_effective || given.is_deleting))
        return cli_usage_error(cli, "--adopt cannot be combined with --effective or --delete");
    if ((given.etag != NULL || (given.reason != NULL && !given.is_adopting)) && !is_changing)
        return cli_usage_error(cli, "--if-match and --reason require --set or --put");
    if (given.etag != NULL && (given.etag[0] == '\0' || strpbrk(given.etag, " \t\r\n") != NULL))
        return cli_usage_error(cli, "--if-match: expected the etag that nixie queues QUEUE prints");

    struct remote *r = cli->remote;
    int code;
    if (queue == NULL)
        code = list(r);
    else if (given.is_effective)
        code = show_effective(r, queue);
    else if (given.is_deleting)
        code = delete (r, queue, given.is_discarding, given.is_sure, given.fence);
    else
        code = is_changing ? change(r, queue) : get(r, queue);
    if (code < 0 && is_changing)
        queue_table_check_policy(cli, queue, json_get(r->reply, "policy"));
    if (code < 0 && given.is_adopting)
        code = adopt(r, queue);
    if (code < 0)
        code = given.is_deleting ? CLI_DONE : queue_details_print(cli, r->reply);
    return code;
}

const struct command queues_command = {
    .name = "queues",
    .summary = "List, show, configure or delete queues",
    .usage =
        "[QUEUE [--effective | --set NAME=VALUE | --put FILE | --adopt | --delete [--discard]]] [options]",
    .examples =
        "  nixie queues\n"
        "  nixie queues emails\n"
        "  nixie queues emails --set max_retries=5 --set backoff.cap_seconds=10m\n"
        "  echo '{\"max_retries\": 5, \"lease_seconds\": 60}' | nixie queues emails --put -\n"
        "  nixie queues old --delete --discard\n",
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_queues,
};
