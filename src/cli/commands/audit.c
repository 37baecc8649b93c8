/* nixie audit. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/sleep.h"
#include "model/triage.h"

#include <stdio.h>

enum { FOLLOW_MS = 1000, FOLLOW_FIRST = 10 }; /* how often to look; entries before the first look */

static const struct column columns[] = {
    {.title = "NUMBER", .member = "number", .is_right = true, .spare = 5},
    {.title = "AT", .member = "at"},
    {.title = "ACTOR", .member = "actor", .width_max = 32},
    {.title = "ACTION", .member = "action"},
    {.title = "QUEUE", .member = "queue", .is_name = true},
    {.title = "TARGET", .member = "target", .width_max = 24, .spare = 3},
    {.title = "COUNT", .member = "count", .is_right = true, .spare = 2},
    {.title = "SCOPE", .member = "scope", .width_max = 40, .spare = 4},
    {.title = "RESULT", .member = "result", .width_max = 60, .spare = 1},
    {.title = "REASON", .member = "reason", .width_max = 80},
};

struct listing {
    const char *queue, *actor, *action;
    int64_t limit, after, before;
    bool is_all, is_newest_first, is_following;
    bool is_last; /* the server knows of no page after the newest one */
};

/* The entries of the next page, and where the one after it begins. -1 or the exit code. */
static int get_page(struct remote *r, struct listing *l, int64_t limit,
                    const struct json **ret_entries) {
    remote_begin(r);
    buf_add_str(&r->path, "/audit");
    remote_query(r, "queue", l->queue);
    remote_query(r, "actor", l->actor);
    remote_query(r, "action", l->action);
    remote_query_number(r, "limit", limit);
    if (l->is_newest_first)
        remote_query(r, "order", "newest");
    if (l->is_newest_first && l->before > 0)
        remote_query_number(r, "before", l->before);
    if (!l->is_newest_first && l->after > 0)
        remote_query_number(r, "after", l->after);
    int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    int64_t *place = l->is_newest_first ? &l->before : &l->after;
    int64_t before = *place, next = reply_number(r->reply, "next", 0);
    bool moves = l->is_newest_first ? next < before || before == 0 : next > before;
    *ret_entries = json_get(r->reply, "entries");
    l->is_last = next <= 0;
    if (!json_is(*ret_entries, JSON_ARRAY) || (!l->is_last && !moves)) {
        cli_error(r->cli, "the server's list of audit entries does not advance");
        return CLI_FAILED;
    }
    if (!l->is_last)
        *place = next;
    return -1;
}

static int list_page(struct remote *r, struct listing *l, int64_t limit, struct out *o,
                     size_t *ret_count) {
    const struct json *entries;
    int code = get_page(r, l, limit, &entries);
    if (code >= 0)
        return code;
    size_t n = out_items(o, entries);
    out_flush(o);
    /* After the last page, where one that comes later will begin. */
    if (n > 0 && l->is_last && !l->is_newest_first)
        l->after = reply_number(json_at(entries, n - 1), "number", l->after);
    *ret_count = n;
    return -1;
}

static int list(struct remote *r, struct listing *l) {
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    int code = -1;
    int64_t left = l->is_all ? INT64_MAX : l->limit;
    do {
        size_t n = 0;
        code = list_page(r, l, left < LIMIT_BATCH ? left : LIMIT_BATCH, &o, &n);
        left -= (int64_t)n < left ? (int64_t)n : left;
    } while (code < 0 && !l->is_last && left > 0);
    if (code < 0 && o.items == 0)
        code = remote_check_queue(r, l->queue);
    if (code < 0 && o.items == 0)
        cli_note(r->cli, "no entries");
    bool has_more = code < 0 && !l->is_last && r->cli->format == FORMAT_TABLE;
    code = out_finish_list(&o, code);
    if (has_more)
        cli_note(r->cli, "there may be more: --%s %lld, or --all",
                 l->is_newest_first ? "before" : "after",
                 (long long)(l->is_newest_first ? l->before : l->after));
    return code;
}

/* -- following ------------------------------------------------------------------------------- */

/* The number of the newest entry of all. */
static int find_newest(struct remote *r, int64_t *ret) {
    struct listing any = {.is_newest_first = true};
    const struct json *entries;
    int code = get_page(r, &any, 1, &entries);
    if (code < 0)
        *ret = json_count(entries) > 0 ? reply_number(json_at(entries, 0), "number", 0) : 0;
    return code;
}

/* As tail -f begins: the newest few, in order; what comes after them is what to wait for. */
static int print_newest(struct remote *r, struct listing *l, struct out *o) {
    int64_t newest = 0;
    struct listing last = *l;
    const struct json *entries = NULL;
    last.is_newest_first = true;
    int code = find_newest(r, &newest);
    if (code < 0)
        code = get_page(r, &last, FOLLOW_FIRST, &entries);
    if (code >= 0)
        return code;
    size_t n = json_count(entries);
    for (size_t i = n; i-- > 0;)
        out_item(o, json_at(entries, i));
    out_flush(o);
    l->after = n > 0 ? reply_number(json_at(entries, 0), "number", newest) : newest;
    if (l->after < newest)
        l->after = newest;
    return -1;
}

static int follow(struct remote *r, struct listing *l, bool from_start) {
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    int code = from_start ? -1 : print_newest(r, l, &o);
    while (code < 0 && ferror(stdout) == 0) {
        size_t n;
        code = list_page(r, l, LIMIT_BATCH, &o, &n);
        if (code < 0 && l->is_last)
            sleep_ms(FOLLOW_MS);
    }
    return out_finish(&o, code);
}

/* -- the command ----------------------------------------------------------------------------- */

static int check(const struct cli *cli, const struct listing *l) {
    int code = l->queue != NULL ? input_check_queue(cli, l->queue) : -1;
    if (code >= 0)
        return code;
    if (l->action != NULL && audit_action_parse(span_str(l->action)) < 0)
        return cli_usage_error(cli, "--action %s: no such action", l->action);
    if (l->is_following && l->is_newest_first)
        return cli_usage_error(cli, "--follow cannot be combined with --newest");
    if (l->is_following && cli->format == FORMAT_JSON)
        return cli_usage_error(cli,
                               "--follow cannot produce a single JSON document; use -o ndjson");
    if (l->after != OPTION_NOT_GIVEN && l->is_newest_first)
        return cli_usage_error(cli, "--newest uses --before instead of --after");
    if (l->before != OPTION_NOT_GIVEN && !l->is_newest_first)
        return cli_usage_error(cli, "--before requires --newest");
    return -1;
}

static struct listing given = {.limit = 100, .after = OPTION_NOT_GIVEN, .before = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "queue",
     .value = "QUEUE",
     .text = &given.queue,
     .help = "only entries for this queue"},
    {.name = "actor",
     .value = "NAME",
     .text = &given.actor,
     .max = LIMIT_ACTOR,
     .help = "only entries by actor NAME"},
    {.name = "action",
     .value = "ACTION",
     .text = &given.action,
     .help = "only entries with this action, such as replay or job_created"},
    {.name = "after",
     .value = "N",
     .number = &given.after,
     .max = INT64_MAX,
     .help = "only entries after number N"},
    {.name = "newest", .flag = &given.is_newest_first, .help = "list the newest entries first"},
    {.name = "before",
     .value = "N",
     .number = &given.before,
     .min = 1,
     .max = INT64_MAX,
     .help = "with --newest: only entries before number N"},
    OPTION_LIMIT(&given.limit),
    {.name = "all", .letter = 'a', .flag = &given.is_all, .help = "list all results"},
    {.name = "follow",
     .letter = 'f',
     .flag = &given.is_following,
     .help = "print new entries until interrupted, starting with the last 10 or from --after"},
    OPTION_END,
};

static int run_audit(struct cli *cli, char **args) {
    (void)args;
    int code = check(cli, &given);
    if (code >= 0)
        return code;
    bool from_start = given.after != OPTION_NOT_GIVEN;
    given.after = from_start ? given.after : 0;
    given.before = given.before != OPTION_NOT_GIVEN ? given.before : 0;
    return given.is_following ? follow(cli->remote, &given, from_start) : list(cli->remote, &given);
}

const struct command audit_command = {
    .name = "audit",
    .summary = "Show the audit log of administrative changes",
    .usage = "[options]",
    .examples = "  nixie audit --newest\n"
                "  nixie audit --queue emails --actor ann\n"
                "  nixie audit -f -o ndjson\n",
    .options = options,
    .run = run_audit,
};
