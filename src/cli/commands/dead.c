/* nixie dead. */
#include "base/clock.h"
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/shared/letters.h"
#include "cli/shared/ticker.h"
#include "cli/text.h"

#include <stdio.h>
#include <string.h>

/* How long until retention takes it. */
static void add_expiry(struct out *o, const struct json *letter) {
    const struct json *expires_at = letter_death(letter, "expires_at");
    int64_t at, left;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (!json_is(expires_at, JSON_STRING) || time_parse(json_string(expires_at), &at) != OK)
        buf_add_byte(&text, '-');
    else if ((left = at - clock_now_ms()) <= 0)
        buf_add_str(&text, "now");
    else
        text_add_duration(left, &text);
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

/* A collected letter counts as one delivery, even if its broker did not report the number. */
static bool has_unknown_attempts(const struct json *letter) {
    const struct json *source = json_get(letter, "source");
    return json_is(json_get(source, "attempts"), JSON_NULL) && json_get(source, "live") == NULL &&
           member_integer(letter, "deliveries", 0) <= 1;
}

static void add_attempts(struct out *o, const struct json *letter) {
    if (letter_death(letter, "attempts") != NULL)
        out_cell_member(o, json_get(letter, "death"), "attempts");
    else if (has_unknown_attempts(letter))
        out_cell(o, span_str("-"));
    else
        out_cell_member(o, letter, "deliveries");
}

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "QUEUE", .cell = letter_add_queue, .is_name = true},
    {.title = "REASON", .member = "reason", .spare = 3},
    {.title = "ATTEMPTS", .cell = add_attempts, .is_right = true, .spare = 2},
    {.title = "REDRIVES", .member = "death.redrive_count", .is_right = true, .spare = 5},
    {.title = "DIED", .member = "died_at", .gives_way = 1},
    {.title = "EXPIRES", .cell = add_expiry, .is_right = true, .spare = 4},
    {.title = "VERSION", .member = "death.worker_version", .width_max = 20, .spare = 1},
    {.title = "ERROR", .cell = out_cell_error, .is_title = true, .width_max = 60},
    {.title = "PAYLOAD", .cell = out_cell_payload, .width_max = 60},
};

struct listing {
    struct subject subject;
    struct letters letters;
    int64_t limit;
    bool is_all;
};

/* Prints pages until there are enough letters, or no more. -1 or the exit code. */
static int list_pages(struct remote *r, struct listing *l, struct out *o) {
    int64_t left = l->is_all ? INT64_MAX : l->limit;
    int code = -1;
    struct ticker ticker;
    ticker_init(&ticker, r->cli, "scanned", 0);
    do {
        const struct json *letters;
        code = letters_next(&l->letters, r, left < LIMIT_BATCH ? left : LIMIT_BATCH, &letters);
        if (code >= 0)
            break;
        if (json_count(letters) > 0)
            ticker_clear(&ticker);
        else
            ticker_count(&ticker, l->letters.looked_at);
        size_t n = out_items(o, letters);
        out_flush(o);
        left -= (int64_t)n < left ? (int64_t)n : left;
    } while (!l->letters.is_last && left > 0);
    ticker_clear(&ticker);
    return code;
}

/* Nothing was found: because the queue is not there, or because there is nothing. */
static int explain_nothing(struct remote *r, const struct listing *l) {
    const char *queue = l->subject.queue;
    int code = queue != NULL ? letters_check_queue(r, queue) : -1;
    if (code < 0 && !subject_note_ambiguous(&l->subject, r, false))
        cli_note(r->cli, "%s%sno dead letters%s", queue != NULL ? queue : "",
                 queue != NULL ? ": " : "",
                 subject_has_filter(&l->subject) ? " that match the filter" : "");
    int64_t held = code < 0 ? reply_number(r->reply, "dead_letters_in_flight", 0) : 0;
    if (held > 0)
        cli_note(r->cli,
                 "consumers of the dead-letter queue hold %lld; see nixie ls %s --status dead",
                 (long long)held, queue);
    if (code < 0)
        subject_suggest_class(&l->subject, r);
    return code;
}

static int list(struct remote *r, struct listing *l) {
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    if (!l->letters.has_payload)
        o.column_count--; /* the last one */
    int code = list_pages(r, l, &o);
    if (code < 0 && o.items == 0 && l->letters.is_last)
        code = explain_nothing(r, l);
    bool has_more = code < 0 && !l->letters.is_last && r->cli->format == FORMAT_TABLE;
    const bool has_letters = o.items > 0;
    code = out_finish_list(&o, code);
    subject_note_unjudged(r->cli, l->letters.unjudged);
    if (code == CLI_DONE && has_letters)
        (void)subject_note_ambiguous(&l->subject, r, false);
    if (has_more)
        cli_note(r->cli, "there may be more: --cursor %s, or --all", l->letters.cursor);
    return code;
}

static int read_cursor(const struct cli *cli, const char *cursor, struct letters *l) {
    if (cursor == NULL)
        return -1;
    if (strlen(cursor) > LETTERS_CURSOR_MAX)
        return cli_usage_error(cli, "--cursor: longer than %d bytes", LETTERS_CURSOR_MAX);
    (void)snprintf(l->cursor, sizeof l->cursor, "%s", cursor);
    return -1;
}

static struct listing given = {.limit = 100};
static const char *queue, *cursor;

static const struct option_spec options[] = {
    OPTION_QUEUE(&queue),
    OPTION_LIMIT(&given.limit),
    {.name = "all", .letter = 'a', .flag = &given.is_all, .help = "list all results"},
    {.name = "oldest",
     .flag = &given.letters.is_oldest_first,
     .help = "list the oldest dead letters first"},
    {.name = "payload", .flag = &given.letters.has_payload, .help = "include payloads"},
    {.name = "cursor",
     .value = "TEXT",
     .text = &cursor,
     .help = "continue from the cursor of a previous listing"},
    OPTION_END,
};

static int run_dead(struct cli *cli, char **args) {
    int code = subject_read(&given.subject, cli, queue, args);
    if (code < 0)
        code = read_cursor(cli, cursor, &given.letters);
    given.letters.subject = &given.subject;
    if (code < 0)
        code = list(cli->remote, &given);
    subject_release(&given.subject);
    return code;
}

const struct command dead_command = {
    .name = "dead",
    .summary = "List or search dead letters (DLQ), newest first",
    .usage = "[QUEUE] [FILTER] [options]",
    .help =
        "An argument that contains a colon is a filter, unless a queue has that name. Any other argument\n"
        "is the queue; use --queue if the name is ambiguous. A filter may span several arguments. Quote\n"
        "< > * and quotation marks to protect them from the shell.\n",
    .examples = "  nixie dead\n"
                "  nixie dead emails 'error:Timeout* age:>2h'\n"
                "  nixie dead emails payload.customer.id:123 --all -o ndjson > letters.ndjson\n",
    .args_max = -1,
    .options = options,
    .run = run_dead,
};
