/* nixie seek. */
#include "base/json_member.h"
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "model/webhook_id.h"

#include <unistd.h>

static const struct column columns[] = {
    {.title = "DISCARDED", .member = "discarded", .is_right = true},
    {.title = "RESTORED", .member = "restored"},
};

static struct {
    const char *reason, *id, *snapshot;
    bool is_confirmed, discards, is_dry_run;
} given;

struct target {
    const char *queue, *time, *webhook_id;
    int64_t id; /* or OPTION_NOT_GIVEN */
};

static void send_request(struct remote *r, const struct target *t, bool is_dry_run, int64_t fence) {
    struct json_writer w;
    remote_begin_queue(r, t->queue);
    buf_add_str(&r->path, "/seek");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "time", t->time);
    body_put_number(&w, "id", t->id);
    body_put_text(&w, "webhook_id", t->webhook_id);
    body_put_text(&w, "snapshot", given.snapshot);
    body_put_flag(&w, "resend_only", !given.discards);
    body_put_flag(&w, "dry_run", is_dry_run);
    body_put_number(&w, "fence", fence);
    body_put_text(&w, "reason", given.reason);
    json_end(&w, '}');
    remote_run(r, "POST", 0);
}

static bool lacks_room(const struct json *plan) {
    return json_get(plan, "fits") != NULL && !member_is_true(plan, "fits");
}

static void describe_lack_of_room(const struct json *plan, struct buf *out) {
    buf_add_str(out, "The queue has room for only ");
    text_add_grouped((uint64_t)reply_number(plan, "room", 0), out);
    buf_add_str(out, " of ");
    text_add_counted((uint64_t)reply_number(plan, "restored", 0), "message", "messages", out);
    buf_add_str(out, ", so nothing is sent. ");
    buf_add_str(out, given.id != NULL || given.snapshot != NULL ? "Raise"
                                                                : "Choose a later time, or raise");
    buf_add_str(out, " the queue's limit.");
    buf_add_byte(out, '\0');
}

/* Appends the plan as a string with its NUL. */
static void describe(const struct json *plan, struct buf *out) {
    if (lacks_room(plan)) {
        describe_lack_of_room(plan, out);
        return;
    }
    const uint64_t discarded = (uint64_t)reply_number(plan, "discarded", 0);
    buf_add_str(out, discarded > 0 ? "This permanently discards " : "This discards ");
    text_add_counted(discarded, "unfinished message", "unfinished messages", out);
    buf_add_str(out, " and sends ");
    text_add_counted((uint64_t)reply_number(plan, "restored", 0), "message", "messages", out);
    if (member_is_true(plan, "retention_reaches")) {
        buf_add_str(out, " again. Retention reaches back that far.");
    } else {
        buf_add_str(out, " again. Retention does not reach back that far: messages from before ");
        text_escape(reply_text(plan, "retained_from"), TEXT_ONE_LINE, out);
        buf_add_str(out, " UTC may be missing.");
    }
    if (discarded > 0 && reply_number(plan, "restored", 0) > 0)
        buf_add_str(out, " Without --discard, nothing is discarded.");
    else if (!given.discards && reply_number(plan, "restored", 0) == 0)
        buf_add_str(out, " To skip earlier messages, add --discard.");
    buf_add_byte(out, '\0');
}

static int print_plan(const struct cli *cli, const struct json *plan) {
    if (cli->format != FORMAT_TABLE)
        return out_only(cli, plan);
    struct buf text = {.max = TEXT_BYTES_MAX};
    describe(plan, &text);
    out_line(span_str((const char *)text.p));
    buf_release(&text);
    return out_check(cli, CLI_DONE);
}

static int confirm(const struct cli *cli, const struct json *plan) {
    struct buf text = {.max = TEXT_BYTES_MAX};
    int code = -1;
    describe(plan, &text);
    if (lacks_room(plan)) {
        cli_error(cli, "%s", (const char *)text.p);
        buf_release(&text);
        return remote_exit_code(429); /* as if the server had refused it */
    }
    if (given.is_confirmed || !isatty(STDIN_FILENO))
        cli_note(cli, "%s", (const char *)text.p);
    if (!given.is_confirmed) {
        text.n--;
        buf_add(&text, " Continue?", sizeof " Continue?");
        code = ask_yes(cli, (const char *)text.p);
    }
    buf_release(&text);
    return code;
}

/* Returns -1 if the seek may run, and otherwise the exit code. */
static int show_plan(const struct cli *cli, const struct target *t, int64_t *ret_fence) {
    struct remote *r = cli->remote;
    send_request(r, t, true, OPTION_NOT_GIVEN);
    const int code = remote_check(r, t->queue);
    if (code >= 0)
        return code;
    if (given.is_dry_run) {
        const int printed = print_plan(cli, r->reply);
        return lacks_room(r->reply) ? remote_exit_code(429) : printed;
    }
    if (!given.is_confirmed)
        *ret_fence = reply_number(r->reply, "fence", OPTION_NOT_GIVEN);
    return confirm(cli, r->reply);
}

static bool parse_id(const char *text, struct target *t) {
    uint64_t tag, id;
    if (webhook_id_parse(span_str(text), &tag, &id))
        t->webhook_id = text;
    else if (input_parse_id(span_str(text), &id))
        t->id = (int64_t)id;
    else
        return false;
    return true;
}

static int run_seek(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    struct target t = {.queue = args[0], .time = args[1], .id = OPTION_NOT_GIVEN};
    const int targets = (t.time != NULL) + (given.id != NULL) + (given.snapshot != NULL);
    if (targets != 1)
        return cli_usage_error(cli, "%sgive one of TIME, --id and --snapshot",
                               targets == 0 ? "too few arguments: " : "");
    if (given.id != NULL && given.discards)
        return cli_usage_error(cli, "--discard cannot be combined with --id");
    if (given.id != NULL && !parse_id(given.id, &t))
        return cli_usage_error(cli, "--id must be a message's id or its webhook-id");
    int64_t fence = OPTION_NOT_GIVEN;
    int code = show_plan(cli, &t, &fence);
    if (code >= 0)
        return code;
    send_request(r, &t, false, fence);
    code = remote_check(r, t.queue);
    if (code >= 0)
        return code;
    code = out_one(cli, OUT_COLUMNS(columns), r->reply);
    return code == CLI_DONE && member_is_true(r->reply, "partial") ? CLI_PARTLY : code;
}

static const struct option_spec options[] = {
    {.name = "discard",
     .flag = &given.discards,
     .help = "also discard the unfinished messages from before that point, permanently"},
    {.name = "id",
     .value = "ID",
     .text = &given.id,
     .help = "resend only the message with this id or webhook-id"},
    {.name = "snapshot",
     .value = "NAME",
     .text = &given.snapshot,
     .max = LIMIT_QUEUE_NAME,
     .help = "seek to a snapshot, named as in nixie queues"},
    {.name = "dry-run", .flag = &given.is_dry_run, .help = "print the plan, and change nothing"},
    OPTION_REASON(&given.reason),
    OPTION_YES(&given.is_confirmed),
    OPTION_END,
};

const struct command seek_command = {
    .name = "seek",
    .summary = "Repeat or skip a queue's messages from a point in time",
    .usage = "QUEUE [TIME] [options]",
    .help =
        "TIME is 'now' or a UTC time as 'YYYY-MM-DD HH:MM:SS'. Succeeded messages from that time on are\n"
        "delivered again. The exit status is 3 if retention has removed some of them. Dead letters are not\n"
        "affected.\n",
    .examples = "  nixie seek billing '2026-06-01 12:00:00' --reason 'bad deployment'\n"
                "  nixie seek billing --id 42\n"
                "  nixie seek billing now --discard --yes\n",
    .args_min = 1,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_seek,
};
