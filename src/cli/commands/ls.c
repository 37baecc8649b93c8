/* nixie ls: the messages of a queue. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/story.h"
#include "cli/shared/subject.h"
#include "cli/shared/ticker.h"
#include "cli/text.h"

#include <stdio.h>
#include <string.h>

/* With why it died, or who has it. */
static void add_status(struct out *o, const struct json *message) {
    bool is_dead = reply_text(message, "reason").n > 0;
    if (json_get(message, "deferred") != NULL &&
        span_equal_str(reply_text(message, "status"), "pending"))
        out_cell(o, span_str("pending (deferred)"));
    else
        out_cell_pair(o, message, "status", " (", is_dead ? "reason" : "worker", ")");
}

static void add_retries(struct out *o, const struct json *message) {
    const struct json *count = json_get(message, "retry_count"),
                      *max = json_get(message, "max_retries");
    char text[48] = "-";
    if (json_is(count, JSON_INTEGER) && json_is(max, JSON_INTEGER))
        (void)snprintf(text, sizeof text, "%lld/%lld", (long long)json_integer(count),
                       (long long)json_integer(max));
    out_cell(o, span_str(text));
}

static void add_retry_after(struct out *o, const struct json *message) {
    if (story_is_suspended(message))
        out_cell(o, span_str("suspended"));
    else
        out_cell_member(o, message, "retry_after");
}

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "STATUS", .cell = add_status, .width_max = 48},
    {.title = "RETRIES", .cell = add_retries, .is_right = true, .spare = 1},
    {.title = "CREATED", .member = "created_at", .spare = 2},
    {.title = "RETRY AFTER", .cell = add_retry_after, .spare = 3},
    {.title = "ERROR", .cell = out_cell_error, .is_title = true, .width_max = 48},
    {.title = "PAYLOAD", .cell = out_cell_payload, .width_max = 60},
};

enum { RETRY_AFTER = 4, COLUMNS = sizeof columns / sizeof columns[0] };

/* What is in processing has a lease where others may wait for a retry. */
static void choose_columns(const char *status, struct column ret[static COLUMNS]) {
    memcpy(ret, columns, sizeof columns);
    if (status != NULL && strcmp(status, "processing") == 0) {
        ret[RETRY_AFTER].title = "LEASE ENDS";
        ret[RETRY_AFTER].cell = NULL;
        ret[RETRY_AFTER].member = "lease_expires_at";
    }
}

struct listing {
    const char *queue, *status;
    struct subject subject; /* its filter */
    int64_t limit, offset, after;
    bool is_all;
    bool is_over; /* a search has come to the end */
    struct ticker ticker;
    uint64_t looked_at, unjudged;
};

/* How the server counts on: it may have looked further than what it found. */
static void go_on(struct listing *l, const struct json *reply) {
    int64_t next = reply_number(reply, "next", 0);
    l->is_over = next == 0;
    if (next != 0)
        l->after = next;
}

/* One page of at most `limit`: -1, how many came, and l->after moved behind them; or the exit
 * code. */
static int list_page(struct remote *r, struct listing *l, int64_t limit, struct out *o,
                     size_t *ret_count) {
    remote_begin_queue(r, l->queue);
    buf_printf(&r->path, "/messages?limit=%lld", (long long)limit);
    if (l->status != NULL) {
        buf_add_str(&r->path, "&status=");
        text_add_segment(l->status, &r->path);
    }
    if (l->status != NULL && strcmp(l->status, "dead") == 0)
        buf_add_str(&r->path, "&moved=yes");
    if (l->offset > 0)
        buf_printf(&r->path, "&offset=%lld", (long long)l->offset);
    if (l->after != OPTION_NOT_GIVEN)
        buf_printf(&r->path, "&after=%lld", (long long)l->after);
    if (subject_has_filter(&l->subject))
        remote_query(r, "q", subject_filter(&l->subject));
    remote_run(r, "GET", 0);
    int code = subject_check(&l->subject, r, l->queue);
    if (code >= 0)
        return code;
    const struct json *messages = json_get(r->reply, "messages");
    size_t n = json_is(messages, JSON_ARRAY) ? json_count(messages) : 0;
    l->looked_at += (uint64_t)reply_number(r->reply, "looked_at", 0);
    l->unjudged += (uint64_t)reply_number(r->reply, "unjudged", 0);
    if (n > 0)
        ticker_clear(&l->ticker);
    else if (l->looked_at > 0)
        ticker_count(&l->ticker, l->looked_at);
    const int64_t cursor = l->after; /* ids do not ascend in a dead-letter queue */
    for (size_t i = 0; i < n; i++) {
        const struct json *id = json_get(json_at(messages, i), "id");
        if (!json_is(id, JSON_INTEGER) || json_integer(id) == cursor) {
            cli_error(r->cli, "%s: the server's list is out of order", l->queue);
            return CLI_FAILED;
        }
        l->after = json_integer(id);
        out_item(o, json_at(messages, i));
    }
    out_flush(o);
    if (subject_has_filter(&l->subject))
        go_on(l, r->reply);
    l->offset = 0; /* it was counted through: from here on `after` says where */
    *ret_count = n;
    return -1;
}

/* A page may end early (it holds much payload): only an empty one is the end. */
static int list(struct remote *r, struct listing *l) {
    struct out o;
    struct column shown[COLUMNS];
    choose_columns(l->status, shown);
    out_begin(&o, r->cli, true, shown, COLUMNS);
    int code = -1;
    int64_t left = l->is_all ? INT64_MAX : l->limit;
    size_t n = 1;
    ticker_init(&l->ticker, r->cli, "scanned", 0);
    while (code < 0 && !l->is_over && (n > 0 || subject_has_filter(&l->subject)) && left > 0) {
        code = list_page(r, l, left < LIMIT_BATCH ? left : LIMIT_BATCH, &o, &n);
        if (code < 0)
            left -= (int64_t)n < left ? (int64_t)n : left;
    }
    ticker_clear(&l->ticker);
    if (code < 0 && o.items == 0)
        code = remote_check_queue(r, l->queue);
    if (code < 0 && o.items == 0)
        cli_note(r->cli, "%s: no messages%s", l->queue,
                 subject_has_filter(&l->subject) ? " that match the filter" : "");
    bool has_more = code < 0 && !l->is_over && left == 0 && r->cli->format == FORMAT_TABLE;
    code = out_finish_list(&o, code);
    subject_note_unjudged(r->cli, l->unjudged);
    if (has_more)
        cli_note(r->cli, "there may be more: --after %lld, or --all", (long long)l->after);
    return code;
}

static struct listing given = {.limit = 100, .after = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "status",
     .letter = 's',
     .value = "STATUS",
     .text = &given.status,
     .choices = OPTION_CHOICES("pending", "processing", "parked", "succeeded", "dead", "discarded"),
     .help =
         "only messages in this state: pending, processing, parked, succeeded, dead or discarded"},
    OPTION_LIMIT(&given.limit),
    {.name = "offset",
     .value = "N",
     .number = &given.offset,
     .max = LIMIT_OFFSET,
     .help = "skip the first N messages"},
    {.name = "after",
     .value = "ID",
     .number = &given.after,
     .max = (int64_t)LIMIT_ID,
     .help = "only messages newer than ID"},
    {.name = "all", .letter = 'a', .flag = &given.is_all, .help = "list all results"},
    OPTION_END,
};

static int run_ls(struct cli *cli, char **args) {
    given.queue = args[0];
    if (args[1] != NULL && !subject_is_filter(args[1]))
        return cli_usage_error(cli, "%s: one argument too many", args[1]);
    int code = subject_read(&given.subject, cli, args[0], args + 1);
    if (code < 0)
        code = list(cli->remote, &given);
    subject_release(&given.subject);
    return code;
}

const struct command ls_command = {
    .name = "ls",
    .summary = "List or search the messages in a queue, oldest first",
    .usage = "QUEUE [FILTER] [options]",
    .help =
        "Filters use the syntax of nixie dead, limited to fields that apply to live messages, such as error,\n"
        "key and payload.PATH. worker also matches the current lease holder. The queue is scanned until\n"
        "enough messages match. nixie find searches all queues.\n",
    .examples = "  nixie ls emails\n"
                "  nixie ls emails --status discarded\n"
                "  nixie ls emails payload.customer.id:123 'age:>1h'\n"
                "  nixie ls emails --status processing worker:host-3*\n"
                "  nixie ls emails --all -o ndjson > emails.ndjson\n",
    .args_min = 1,
    .args_max = -1,
    .takes_queue = true,
    .options = options,
    .run = run_ls,
};
