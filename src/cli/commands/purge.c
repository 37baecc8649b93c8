/* nixie purge: all dead letters of a queue, for good. */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/jobs/bulk.h"
#include "cli/jobs/job.h"
#include "cli/jobs/progress.h"
#include "cli/remote.h"
#include "cli/text.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct purge {
    const char *queue, *reason, *confirmed, *progress;
    int64_t fence;     /* what was shown, or as given */
    int64_t count_max; /* the count that the user confirmed, or OPTION_NOT_GIVEN */
};

static void begin_request(struct remote *r, const struct purge *p, struct json_writer *w) {
    remote_begin_queue(r, p->queue);
    buf_add_str(&r->path, "/purge");
    json_writer_init(w, &r->body);
    json_begin(w, '{');
    body_put_number(w, "fence", p->fence);
}

/* -1 when there are letters; their number. They are then what will go. */
static int count(struct remote *r, struct purge *p, uint64_t *ret) {
    struct json_writer w;
    begin_request(r, p, &w);
    json_name(&w, "dry_run");
    json_put_bool(&w, true);
    json_end(&w, '}');
    bulk_fetch_plan(r);
    int code = remote_check(r, p->queue);
    if (code < 0)
        code = bulk_require_exact(r->cli, r->reply);
    if (code >= 0)
        return code;
    if (p->confirmed == NULL)
        p->count_max = reply_number(r->reply, "max_count", OPTION_NOT_GIVEN);
    uint64_t selected = job_number(r->reply, "selected");
    *ret = selected - job_number(r->reply, "skipped"); /* those belong to another job */
    p->fence = reply_number(r->reply, "fence", OPTION_NOT_GIVEN);
    if (selected > 0)
        return -1;
    cli_error(r->cli, "%s: no dead letter found", p->queue);
    return CLI_NOT_FOUND;
}

static int ask(const struct cli *cli, const struct purge *p, uint64_t n) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_add_grouped(n, &text);
    buf_add_str(&text, n == 1 ? " dead letter of " : " dead letters of ");
    text_escape(span_str(p->queue), TEXT_ONE_LINE, &text);
    buf_add_str(&text, " will be permanently deleted: there is no undo.\n");
    if (p->confirmed != NULL) {
        if (!cli->quiet)
            (void)fwrite(text.p, 1, text.n, stderr);
        buf_release(&text);
        return -1;
    }
    buf_add_str(&text, "Type the queue's name to confirm: ");
    buf_add_byte(&text, '\0');
    int code = ask_name(cli, (const char *)text.p, p->queue);
    buf_release(&text);
    return code;
}

static int make(struct remote *r, const struct purge *p) {
    struct progress progress;
    struct json_writer w;
    progress_begin(&progress, r, p->progress);
    begin_request(r, p, &w);
    body_put_number(&w, "max_count", p->count_max);
    body_put_text(&w, "confirm", p->queue);
    body_put_text(&w, "reason", p->reason);
    json_end(&w, '}');
    int code = progress_run(&progress, "POST");
    if (code < 0)
        code = remote_check(r, p->queue);
    if (code < 0)
        code = progress_follow(&progress);
    return progress_end(&progress, code);
}

static int check(const struct cli *cli, const struct purge *p) {
    if (p->reason == NULL || p->reason[0] == '\0')
        return cli_usage_error(cli,
                               "--reason is missing: a purge must be explained in the audit log");
    if (p->confirmed != NULL && strcmp(p->confirmed, p->queue) != 0)
        return cli_usage_error(cli, "--confirm %s: is not the queue's name", p->confirmed);
    if (p->confirmed == NULL && !isatty(STDIN_FILENO))
        return cli_usage_error(cli, "cannot prompt without a terminal; this needs --confirm");
    return -1;
}

static struct purge given = {.fence = OPTION_NOT_GIVEN, .count_max = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    OPTION_REASON(&given.reason),
    {.name = "confirm",
     .value = "NAME",
     .text = &given.confirmed,
     .help = "confirm with the queue name instead of at a prompt"},
    PROGRESS_OPTION(&given.progress, "print JSON progress to standard error every second"),
    BULK_OPTION_FENCE(&given.fence),
    OPTION_END,
};

static int run_purge(struct cli *cli, char **args) {
    given.queue = args[0];
    int code = check(cli, &given);
    if (code >= 0)
        return code;
    struct remote *r = cli->remote;
    uint64_t n = 0;
    code = count(r, &given, &n);
    if (code < 0)
        code = ask(cli, &given, n);
    if (code < 0)
        code = make(r, &given);
    return code;
}

const struct command purge_command = {
    .name = "purge",
    .summary = "Permanently discard all dead letters in a queue",
    .usage = "QUEUE --reason TEXT [options]",
    .help =
        "Only a backup can undo this. The command asks you to confirm by typing the queue name.\n",
    .examples = "  nixie purge emails-test --reason 'load test'\n"
                "  nixie purge emails-test --reason 'load test' --confirm emails-test\n",
    .args_min = 1,
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_purge,
};
