/* nixie groups: the causes, one a line. */
#include "base/clock.h"
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/shared/group_state.h"
#include "cli/shared/subject.h"
#include "cli/text.h"
#include "model/filter/filter_queue.h"

#include <string.h>

/* "open, regressed (ann)" */
static void add_state(struct out *o, const struct json *group) {
    struct buf text;
    struct span owner = reply_text(group, "owner");
    buf_init(&text, TEXT_BYTES_MAX);
    buf_add_span(&text, group_state_text(o->cli->remote, group));
    if (reply_text(group, "regressed_at").n > 0)
        buf_add_str(&text, ", regressed");
    if (json_get(group, "muted") != NULL)
        buf_add_str(&text, ", muted");
    if (json_get(group, "regrouping") != NULL)
        buf_add_str(&text, ", regrouping");
    if (owner.n > 0) {
        buf_add_str(&text, " (");
        buf_add_span(&text, owner);
        buf_add_byte(&text, ')');
    }
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static void add_queue(struct out *o, const struct json *group) {
    out_cell_queue(o, reply_text(group, "queue"), reply_text(group, "stored_in"));
}

static void add_versions(struct out *o, const struct json *group) {
    struct buf text;
    const struct json *versions = json_get(group, "versions");
    buf_init(&text, TEXT_BYTES_MAX);
    for (size_t i = 0; json_is(versions, JSON_ARRAY) && i < json_count(versions); i++) {
        buf_add_str(&text, i > 0 ? " " : "");
        buf_add_span(&text, reply_text(json_at(versions, i), "version"));
    }
    out_cell(o, text.n > 0 ? buf_span(&text) : span_str("-"));
    buf_release(&text);
}

static void add_retrying_versions(struct out *o, const struct json *group) {
    const struct json *retrying = json_get(group, "retrying");
    add_versions(o, retrying != NULL ? retrying : group);
}

/* "5m02s ago": leaves more of a line for the cause than the time would. */
static void add_age(struct out *o, const struct json *group, const char *name) {
    struct span time = reply_text(group, name);
    int64_t at, ms;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (time.n == 0 || time_parse(time, &at) != OK) {
        buf_add_byte(&text, '-');
    } else if ((ms = clock_now_ms() - at) < 1000) {
        buf_add_str(&text, "now");
    } else {
        text_add_duration(ms, &text);
        buf_add_str(&text, " ago");
    }
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static void add_first_seen(struct out *o, const struct json *group) {
    add_age(o, group, "first_seen");
}

static void add_last_seen(struct out *o, const struct json *group) {
    add_age(o, group, "last_seen");
}

static void add_cause(struct out *o, const struct json *group) {
    const struct span culprit = reply_text(group, "culprit");
    const struct span distinction = reply_text(group, "distinction");
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (distinction.n > 0) { /* first, so that a narrow column keeps it */
        buf_add_byte(&text, '[');
        buf_add_span(&text, distinction);
        buf_add_str(&text, "] ");
    }
    buf_add_span(&text, reply_text(group, "title"));
    buf_add_str(&text, culprit.n > 0 ? ", in " : "");
    buf_add_span(&text, culprit);
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static const struct column columns[] = {
    {.title = "COUNT", .member = "count", .is_right = true},
    {.title = "HOUR", .member = "last_hour", .is_right = true, .spare = 4},
    {.title = "DAY", .member = "last_day", .is_right = true, .spare = 5},
    {.title = "FIRST SEEN", .cell = add_first_seen, .is_right = true, .spare = 6},
    {.title = "LAST SEEN", .cell = add_last_seen, .is_right = true, .spare = 1},
    {.title = "STATE", .cell = add_state, .width_max = 40, .spare = 2},
    {.title = "QUEUE", .cell = add_queue, .is_name = true},
    {.title = "VERSIONS", .cell = add_versions, .width_max = 24, .spare = 3},
    {.title = "KEY", .member = "key"},
    {.title = "CAUSE", .cell = add_cause, .is_title = true, .width_max = 80},
};

static void add_retrying(struct out *o, const struct json *group) {
    const struct json *retrying = json_get(group, "retrying");
    struct buf text = {.max = TEXT_BYTES_MAX};
    buf_add_str(&text, member_is_true(retrying, "failing") ? "failing: " : "");
    buf_add_u64(&text, (uint64_t)reply_number(retrying, "count", 0));
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static const struct column retrying_columns[] = {
    {.title = "RETRYING", .cell = add_retrying, .is_right = true},
    {.title = "DEAD", .member = "count", .is_right = true},
    {.title = "FIRST SEEN", .cell = add_first_seen, .is_right = true, .spare = 3},
    {.title = "QUEUE", .cell = add_queue, .is_name = true},
    {.title = "VERSIONS", .cell = add_retrying_versions, .width_max = 24, .spare = 2},
    {.title = "KEY", .member = "key"},
    {.title = "CAUSE", .cell = add_cause, .is_title = true, .width_max = 80},
};

struct listing {
    struct subject subject;
    const char *sort;
    int64_t limit, offset, total;
    bool with_empty, with_retrying;
};

/* -1 and the number of groups in the page, or the exit code. */
static int list_page(struct remote *r, struct listing *l, int64_t limit, struct out *o,
                     size_t *ret_count) {
    remote_begin(r);
    buf_add_str(&r->path, "/groups");
    if (subject_has_filter(&l->subject))
        remote_query(r, "q", subject_filter(&l->subject));
    remote_query(r, "sort", l->sort == NULL && l->with_retrying ? "failing" : l->sort);
    if (l->with_retrying)
        remote_query(r, "retrying", "yes");
    if (l->with_empty)
        remote_query(r, "all", "yes");
    remote_query_number(r, "limit", limit);
    remote_query_number(r, "offset", l->offset);
    remote_run(r, "GET", 0);
    int code = subject_check(&l->subject, r, NULL);
    if (code >= 0)
        return code;
    *ret_count = out_items(o, json_get(r->reply, "groups"));
    out_flush(o);
    l->total = reply_number(r->reply, "total", 0);
    return -1;
}

static void note_failing(struct remote *r, const struct listing *l) {
    remote_begin(r);
    buf_add_str(&r->path, "/groups");
    if (subject_has_filter(&l->subject))
        remote_query(r, "q", subject_filter(&l->subject));
    remote_query(r, "sort", "failing");
    remote_query_number(r, "limit", 1);
    remote_run(r, "GET", 0);
    const struct json *groups = remote_is_success(r) ? member_array(r->reply, "groups") : NULL;
    const struct json *retrying =
        json_count(groups) > 0 ? json_get(json_at(groups, 0), "retrying") : NULL;
    if (member_is_true(retrying, "failing") && reply_number(retrying, "count", 0) > 0)
        cli_note(r->cli, "some retries keep failing; --retrying shows their causes");
}

static int list(struct remote *r, struct listing *l) {
    struct out o;
    if (l->with_retrying)
        out_begin(&o, r->cli, true, OUT_COLUMNS(retrying_columns));
    else
        out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    int code = -1;
    int64_t left = l->limit;
    size_t n = 1;
    while (code < 0 && n > 0 && left > 0) {
        code = list_page(r, l, left < LIMIT_BATCH ? left : LIMIT_BATCH, &o, &n);
        if (code < 0) {
            left -= (int64_t)n < left ? (int64_t)n : left;
            l->offset += (int64_t)n;
            n = l->offset < l->total ? n : 0;
        }
    }
    if (code < 0 && o.items == 0)
        code = remote_check_queue(r, l->subject.queue);
    const bool has_ambiguous = code < 0 && subject_note_ambiguous(&l->subject, r, false);
    if (code < 0 && o.items == 0 && !has_ambiguous) {
        cli_note(r->cli, "no causes%s",
                 subject_has_filter(&l->subject) ? " that match the filter" : "");
        subject_suggest_class(&l->subject, r);
    }
    bool has_more = code < 0 && l->offset < l->total && r->cli->format == FORMAT_TABLE;
    code = out_finish_list(&o, code);
    if (has_more)
        cli_note(r->cli, "%lld of %lld causes; raise --limit for more", (long long)l->offset,
                 (long long)l->total);
    if (code == CLI_DONE && !l->with_retrying && r->cli->format == FORMAT_TABLE)
        note_failing(r, l);
    return code;
}

/* The queue of the arguments as a word of the filter: groups are asked for by nothing else. */
static int queue_into_filter(const struct cli *cli, struct subject *s) {
    if (s->queue == NULL)
        return -1;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    filter_add_queue(span_str(s->queue), &text);
    if (subject_has_filter(s))
        buf_printf(&text, " (%s)", subject_filter(s));
    buf_add_byte(&text, '\0');
    buf_release(&s->filter);
    s->filter = text;
    if (strlen(subject_filter(s)) > FILTER_BYTES_MAX)
        return cli_usage_error(cli, "the filter: longer than %d bytes", FILTER_BYTES_MAX);
    return -1;
}

static struct listing given = {.limit = 100};
static const char *queue;

static const struct option_spec options[] = {
    OPTION_QUEUE(&queue),
    {.name = "sort",
     .value = "ORDER",
     .text = &given.sort,
     .choices = OPTION_CHOICES("last_seen", "count", "first_seen", "title", "last_hour"),
     .help = "sort by last_seen (default), count, first_seen, title or last_hour"},
    OPTION_LIMIT(&given.limit),
    {.name = "all",
     .letter = 'a',
     .flag = &given.with_empty,
     .help = "include groups that have no dead letters left"},
    {.name = "retrying",
     .flag = &given.with_retrying,
     .help = "include messages that are still being retried; failing causes come first"},
    OPTION_END,
};

static int run_groups(struct cli *cli, char **args) {
    int code = subject_read(&given.subject, cli, queue, args);
    if (code < 0)
        code = queue_into_filter(cli, &given.subject);
    if (code < 0)
        code = list(cli->remote, &given);
    subject_release(&given.subject);
    return code;
}

const struct command groups_command = {
    .name = "groups",
    .summary = "List dead letters grouped by cause",
    .usage = "[QUEUE] [FILTER] [options]",
    .help =
        "An argument that contains a colon is a filter, unless a queue has that name. Any other argument\n"
        "is the queue.\n\n"
        "The state \"ack ended\" means that the cause's acknowledgement is over. The filter state:acknowledged\n"
        "includes such causes.\n",
    .examples = "  nixie groups\n"
                "  nixie groups --retrying\n"
                "  nixie groups emails state:open --sort count\n",
    .args_max = -1,
    .options = options,
    .run = run_groups,
};
