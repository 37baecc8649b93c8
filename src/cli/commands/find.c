/* nixie find: searches all queues and states. */
#include "base/clock.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/shared/letters.h"
#include "cli/shared/queue_walk.h"
#include "cli/shared/search.h"
#include "cli/text.h"
#include "model/filter/filter_queue.h"

#include <inttypes.h>
#include <string.h>

static void add_state(struct out *o, const struct json *message) {
    out_cell(o, search_is_dead(message) ? span_str("dead") : reply_text(message, "status"));
}

static void add_since(struct out *o, const struct json *message) {
    out_cell_member(o, message, search_is_dead(message) ? "died_at" : "updated_at");
}

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "QUEUE", .cell = letter_add_queue, .is_name = true},
    {.title = "STATUS", .cell = add_state},
    {.title = "SINCE", .cell = add_since},
    {.title = "ERROR", .cell = out_cell_error, .is_title = true, .width_max = 40, .spare = 1},
    {.title = "PAYLOAD", .cell = out_cell_payload, .width_max = 60},
};

static const char *queue, *status;
static int64_t limit = 100;
static bool is_all;

static bool print(void *ctx, const struct json *message) {
    struct out *o = ctx;
    if (!is_all && o->items == (uint64_t)limit)
        return false;
    out_item(o, message);
    out_flush_many(o);
    return true;
}

/* An argument that is no part of a filter becomes a text term. */
static int read_subject(struct subject *s, const struct cli *cli, char **args) {
    struct buf filter;
    buf_init(&filter, SIZE_MAX);
    for (; *args != NULL; args++) {
        buf_add_str(&filter, filter.n > 0 ? " " : "");
        if (subject_is_term(*args))
            buf_add_str(&filter, *args);
        else
            filter_add_term("text", span_str(*args), &filter);
    }
    buf_add_byte(&filter, '\0');
    int code = subject_set(s, cli, queue, (const char *)filter.p);
    buf_release(&filter);
    return code;
}

/* False if the filter has a field that only dead letters have, or an error, which the server reports. */
static bool applies_to_live_messages(const struct subject *s) {
    struct filter *f = filter_parse(span_str(subject_filter(s)), FILTER_WAITING, clock_now_ms(),
                                    &(struct filter_error){0});
    const bool applies = f != NULL;
    filter_free(f);
    return applies;
}

enum { NAMED_MASKS_MAX = 5 };

struct mask_notes {
    const struct cli *cli;
    uint64_t count;
};

static bool note_mask(void *ctx, const struct json *listed) {
    struct mask_notes *notes = ctx;
    const struct json *mask = json_get(json_get(listed, "policy"), "mask");
    if (!json_is(mask, JSON_ARRAY) || json_count(mask) == 0 || ++notes->count > NAMED_MASKS_MAX)
        return true;
    struct buf text = {.max = TEXT_BYTES_MAX};
    text_escape(reply_text(listed, "queue"), TEXT_ONE_LINE, &text);
    for (size_t i = 0; i < json_count(mask); i++) {
        buf_add_str(&text, i == 0 ? " hides " : ", ");
        if (json_is(json_at(mask, i), JSON_STRING))
            text_escape(json_string(json_at(mask, i)), TEXT_ONE_LINE, &text);
    }
    cli_note(notes->cli, "a search finds no masked value, and the mask of %.*s", (int)text.n,
             (const char *)text.p);
    buf_release(&text);
    return true;
}

/* Names the masks that may hide a match, and returns false if there is none. A letter keeps the mask of the queue in which it died. */
static bool note_masks(const struct cli *cli) {
    struct remote *r = cli->remote;
    struct mask_notes notes = {.cli = cli};
    if (queue != NULL) {
        remote_begin_queue(r, queue);
        remote_run(r, "GET", 0);
    }
    if (queue == NULL || reply_number(r->reply, "moved_letters", 0) > 0)
        (void)queue_walk(r, note_mask, &notes);
    else
        (void)note_mask(&notes, r->reply);
    if (notes.count > NAMED_MASKS_MAX)
        cli_note(cli, "%" PRIu64 " queues have a mask in all", notes.count);
    return notes.count > 0;
}

static void explain_nothing(const struct cli *cli, const struct search *s) {
    const bool has_all = s->states == SEARCH_ALL_STATES;
    struct buf filter;
    buf_init(&filter, TEXT_BYTES_MAX);
    text_escape(span_str(subject_filter(s->subject)), TEXT_ONE_LINE, &filter);
    cli_note(cli,
             "no message matches %.*s; searched %s messages in %" PRIu64 " queue%s (%" PRIu64
             " scanned)",
             (int)filter.n, (const char *)filter.p,
             has_all          ? "pending, processing, parked, succeeded, dead and discarded"
             : status != NULL ? status
                              : "dead",
             s->queues, s->queues == 1 ? "" : "s", s->scanned);
    buf_release(&filter);
    const bool has_masks = note_masks(cli);
    if ((s->states & SEARCH_STATE(STATE_SUCCEEDED)) != 0)
        cli_note(cli,
                 "%ssucceeded messages are kept only for their "
                 "queue's retention, and can lose their payload when the disk is full",
                 has_masks ? "" : "it may still have succeeded: ");
}

static int find(struct cli *cli, const struct subject *subject) {
    struct out o;
    struct search s = {.subject = subject, .states = SEARCH_ALL_STATES, .visit = print, .ctx = &o};
    const bool is_narrowed = status == NULL && !applies_to_live_messages(subject);
    if (status != NULL || is_narrowed)
        s.states = SEARCH_STATE(is_narrowed ? STATE_DEAD : state_parse(span_str(status)));
    out_begin(&o, cli, true, OUT_COLUMNS(columns));
    int code = search_run(&s, cli->remote);
    const bool is_empty = o.items == 0;
    if (code < 0 && is_empty && queue != NULL)
        code = letters_check_queue(cli->remote, queue);
    const bool has_failed = code >= 0;
    code = out_finish_list(&o, code);
    if (has_failed)
        return code;
    if (is_empty)
        explain_nothing(cli, &s);
    if (is_narrowed)
        cli_note(cli,
                 "the filter has a field that only dead letters have, so only they were searched");
    subject_note_unjudged(cli, s.unjudged);
    if (s.is_stopped)
        cli_note(cli, "there are more matches: use --all, --queue or --status");
    return code;
}

static const struct option_spec options[] = {
    OPTION_QUEUE(&queue),
    {.name = "status",
     .letter = 's',
     .value = "STATUS",
     .text = &status,
     .choices = OPTION_CHOICES("pending", "processing", "parked", "succeeded", "dead", "discarded"),
     .help =
         "only messages in this state: pending, processing, parked, succeeded, dead or discarded"},
    OPTION_LIMIT(&limit),
    {.name = "all", .letter = 'a', .flag = &is_all, .help = "list all results"},
    OPTION_END,
};

static int run_find(struct cli *cli, char **args) {
    struct subject subject;
    int code = read_subject(&subject, cli, args);
    if (code < 0)
        code = find(cli, &subject);
    subject_release(&subject);
    return code;
}

const struct command find_command = {
    .name = "find",
    .summary = "Search messages in all queues and states, including succeeded",
    .usage = "TEXT|FILTER... [options]",
    .help =
        "An argument that begins with a filter field and a colon is a filter, as in nixie dead. Any other\n"
        "argument is text to look for in payloads, keys and errors, ignoring case. A message must match all\n"
        "arguments. Succeeded messages are found only while their queue retains them.\n",
    .examples = "  nixie find 61000\n"
                "  nixie find 'card declined' 'age:<1d'\n"
                "  nixie find payload.items.sku:A-17 --status succeeded\n",
    .args_min = 1,
    .args_max = -1,
    .options = options,
    .run = run_find,
};
