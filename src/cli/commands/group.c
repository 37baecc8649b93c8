/* nixie group: shows a cause (cli/group/page.h), or changes its state. */
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/group/hook.h"
#include "cli/group/page.h"
#include "cli/options.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "model/policy/group_by.h"
#include "model/triage.h"

#include <stdio.h>
#include <string.h>

enum { KEY_BYTES_MAX = 64, KEYS_SHOWN = 10, IDS_SHOWN = 10 };

/* -- which ----------------------------------------------------------------------------------- */

/* Only characters that mean nothing in a filter, and nothing to a terminal. */
static bool is_key(const char *text) {
    size_t n = strspn(text, "0123456789abcdefghijklmnopqrstuvwxyz:");
    return n > 0 && n <= KEY_BYTES_MAX && text[n] == '\0';
}

static int check_key(const struct cli *cli, const char *key) {
    if (!is_key(key))
        return cli_usage_error(cli, "%s: not the key of a cause (such as v3:0123456789a)", key);
    return -1;
}

static int say_ambiguous(const struct cli *cli, const char *key, const struct json *groups) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    size_t n = json_count(groups);
    for (size_t i = 0; i < n && i < KEYS_SHOWN; i++) {
        buf_add_str(&text, i > 0 ? ", " : "");
        text_escape(reply_text(json_at(groups, i), "key"), TEXT_ONE_LINE, &text);
    }
    cli_error(cli, "%s: ambiguous key prefix: %.*s%s", key, (int)text.n, (const char *)text.p,
              n > KEYS_SHOWN ? ", ..." : "");
    buf_release(&text);
    return CLI_USAGE;
}

static void list_by_prefix(struct remote *r, const char *key, bool with_retrying) {
    char filter[KEY_BYTES_MAX + 16];
    remote_begin(r);
    buf_add_str(&r->path, "/groups");
    (void)snprintf(filter, sizeof filter, "group:%s*", key);
    remote_query(r, "q", filter);
    remote_query(r, "all", "yes");
    remote_query(r, "retrying", with_retrying ? "yes" : NULL);
    remote_query_number(r, "limit", KEYS_SHOWN + 1);
    remote_run(r, "GET", 0);
}

/* Asks for the only group whose key begins with `key`: -1 when r's reply holds a list of it alone,
 * else the exit code. */
static int find_by_prefix(struct remote *r, const char *key) {
    list_by_prefix(r, key, false);
    if (remote_is_success(r) && reply_number(r->reply, "total", -1) == 0)
        list_by_prefix(r, key, true);
    int code = remote_check(r, key);
    if (code >= 0)
        return code;
    const struct json *groups = json_get(r->reply, "groups");
    size_t n = json_is(groups, JSON_ARRAY) ? json_count(groups) : 0;
    if (n > 1)
        return say_ambiguous(r->cli, key, groups);
    if (n == 1)
        return -1;
    cli_error(r->cli, "%s: no cause has a key with this prefix", key);
    return CLI_NOT_FOUND;
}

/* The whole key of the group that is meant. */
static int find_key(struct remote *r, const char *key, char ret[static KEY_BYTES_MAX + 1]) {
    int code = find_by_prefix(r, key);
    if (code >= 0)
        return code;
    struct span found = reply_text(json_at(json_get(r->reply, "groups"), 0), "key");
    (void)snprintf(ret, KEY_BYTES_MAX + 1, "%.*s", (int)found.n, (const char *)found.p);
    if (is_key(ret))
        return -1;
    cli_error(r->cli, "%s: the server's cause has no key", key);
    return CLI_FAILED;
}

static void begin(struct remote *r, const char *key) {
    remote_begin(r);
    buf_add_str(&r->path, "/groups/");
    text_add_segment(key, &r->path);
}

/* -- show ------------------------------------------------------------------------------------ */

/* For a part that the page can do without: the token's role may not cover it, or it may not exist. */
static int take_optional(struct remote *r, const char *key, struct json **ret) {
    remote_run(r, "GET", 0);
    if (r->status == 403 || r->status == 404)
        return -1;
    int code = remote_check(r, key);
    if (code < 0) {
        *ret = r->reply;
        r->reply = NULL;
    }
    return code;
}

/* The page shows the latest failure, because an outage can be at another host than the letters were. JSON has only letters. */
static int64_t sample_id(const struct cli *cli, const struct group_page *p) {
    const struct json *letters = member_array(p->letters, "letters"),
                      *retrying = json_get(p->group, "retrying");
    const int64_t retrying_id = reply_number(retrying, "newest_id", 0);
    const bool is_retry_later =
        span_compare(reply_text(retrying, "last_failed_at"), reply_text(p->group, "last_seen")) > 0;
    if (json_count(letters) == 0 ||
        (cli->format == FORMAT_TABLE && retrying_id != 0 && is_retry_later))
        return retrying_id;
    return reply_number(json_at(letters, 0), "id", 0);
}

static int get_letters(struct remote *r, struct group_page *p) {
    char filter[KEY_BYTES_MAX + 16];
    (void)snprintf(filter, sizeof filter, "group:%s", p->key);
    remote_begin(r);
    buf_add_str(&r->path, "/dead");
    remote_query(r, "q", filter);
    remote_query(r, "payload", "no");
    remote_query_number(r, "limit", IDS_SHOWN);
    remote_run(r, "GET", 0);
    if (r->status == 403) /* the role monitor sees the group, but not its letters */
        return -1;
    int code = remote_check(r, p->key);
    if (code >= 0)
        return code;
    p->letters = r->reply;
    r->reply = NULL;
    const int64_t id = sample_id(r->cli, p);
    if (id == 0)
        return -1;
    remote_begin(r);
    buf_printf(&r->path, "/messages/%lld", (long long)id);
    return take_optional(r, p->key, &p->newest); /* it may be gone by now */
}

/* `baseline` may be NULL. */
static int get_comparison(struct remote *r, const char *key, const char *baseline,
                          struct json **ret) {
    begin(r, key);
    buf_add_str(&r->path, "/differences");
    if (baseline != NULL)
        remote_header(r, "Nixie-Baseline: ", baseline);
    return take_optional(r, key, ret);
}

static int get_recent_comparison(struct remote *r, struct group_page *p) {
    const int code = get_comparison(r, p->key, "earlier", &p->recent_comparison);
    /* It is missing if there are no earlier letters. */
    if (json_get(p->recent_comparison, "recent_since") == NULL) {
        json_free(p->recent_comparison);
        p->recent_comparison = NULL;
    }
    return code;
}

/* Gets the cause's queue from the collection "/queues/" or "/sources/". */
static int get_by_queue(struct remote *r, const struct group_page *p, const char *collection,
                        struct json **ret) {
    char queue[LIMIT_QUEUE_NAME + 1];
    const struct span name = reply_text(p->group, "queue");
    (void)snprintf(queue, sizeof queue, "%.*s", (int)name.n, (const char *)name.p);
    remote_begin(r);
    buf_add_str(&r->path, collection);
    text_add_segment(queue, &r->path);
    return take_optional(r, p->key, ret);
}

static int show(struct remote *r, struct group_page *p) {
    begin(r, p->key);
    int code = remote_take(r, "GET", p->key, &p->group);
    if (code < 0)
        code = get_letters(r, p);
    const bool is_text = r->cli->format == FORMAT_TABLE, lacks_error = hook_is_missing(p->newest);
    if (code < 0 && p->newest != NULL)
        code = get_comparison(r, p->key, NULL, &p->comparison);
    if (code < 0 && lacks_error)
        code = get_recent_comparison(r, p);
    if (code < 0 && is_text && lacks_error && json_get(p->newest, "source") != NULL)
        code = get_by_queue(r, p, "/sources/", &p->source);
    if (code < 0 && is_text && reply_text(p->newest, "detail").n > 0)
        code = get_by_queue(r, p, "/queues/", &p->queue);
    return code < 0 ? group_page_print(r->cli, p) : code;
}

/* -- change ---------------------------------------------------------------------------------- */

struct change {
    bool acks, resolves, opens, mutes, unmutes, unmerges, unsplits;
    int64_t for_seconds; /* 0: not given */
    const char *merge_into, *split_by;
    const char *owner, *note, *reason; /* NULL: stays; empty: none */
};

static void put_text_or_null(struct json_writer *w, const char *name, const char *text) {
    if (text == NULL)
        return;
    json_name(w, name);
    if (text[0] != '\0')
        json_put_str(w, text);
    else
        json_put_null(w);
}

static int change(struct remote *r, struct group_page *p, const struct change *c) {
    struct json_writer w;
    begin(r, p->key);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "state",
                  c->acks       ? "acknowledged"
                  : c->resolves ? "resolved"
                  : c->opens    ? "open"
                                : NULL);
    if (c->for_seconds != 0)
        member_put_number(&w, "for_seconds", (uint64_t)c->for_seconds);
    put_text_or_null(&w, "owner", c->owner);
    put_text_or_null(&w, "note", c->note);
    if (c->mutes || c->unmutes) {
        json_name(&w, "muted");
        json_put_bool(&w, c->mutes);
    }
    put_text_or_null(&w, "merged_into", c->unmerges ? "" : c->merge_into);
    put_text_or_null(&w, "split_by", c->unsplits ? "" : c->split_by);
    body_put_text(&w, "reason", c->reason);
    json_end(&w, '}');
    int code = remote_take(r, "PATCH", p->key, &p->group);
    return code < 0 ? group_page_print(r->cli, p) : code;
}

static int count_moves(const struct change *c) {
    return (c->merge_into != NULL) + (c->split_by != NULL) + c->unmerges + c->unsplits;
}

static bool changes_anything(const struct change *c) {
    return c->acks || c->resolves || c->opens || c->owner != NULL || c->note != NULL || c->mutes ||
           c->unmutes || count_moves(c) > 0;
}

static int check(const struct cli *cli, const char *key, const struct change *c) {
    int code = check_key(cli, key);
    if (code < 0 && c->acks + c->resolves + c->opens > 1)
        code = cli_usage_error(cli, "--ack, --resolve or --open: only one of them");
    if (code < 0 && c->for_seconds != 0 && !c->acks)
        code = cli_usage_error(cli, "--for requires --ack");
    if (code < 0 && c->mutes && c->unmutes)
        code = cli_usage_error(cli, "--mute or --unmute: only one of them");
    if (code < 0 && count_moves(c) > 1)
        code = cli_usage_error(
            cli, "--merge-into, --unmerge, --split-by or --unsplit: only one of them");
    if (code < 0 && c->merge_into != NULL)
        code = check_key(cli, c->merge_into);
    if (code < 0 && c->split_by != NULL && c->split_by[0] == '\0')
        code = cli_usage_error(cli, "--split-by requires a field");
    if (code < 0 && c->reason != NULL && !changes_anything(c))
        code = cli_usage_error(cli, "--reason requires an option that changes the group");
    return code;
}

static struct change given;

static const struct option_spec options[] = {
    {.name = "ack",
     .flag = &given.acks,
     .help = "acknowledge the cause, so that it pages only for a surge or an outage"},
    {.name = "for",
     .value = "DURATION",
     .seconds = &given.for_seconds,
     .min = 1,
     .max = ACKNOWLEDGE_SECONDS_MAX,
     .help = "with --ack: how long that lasts, such as 4h or 1w (default: 1d)"},
    {.name = "resolve", .flag = &given.resolves, .help = "mark the cause as resolved"},
    {.name = "open", .flag = &given.opens, .help = "reopen the cause"},
    {.name = "owner",
     .value = "NAME",
     .text = &given.owner,
     .max = LIMIT_OWNER,
     .help = "set the owner; an empty value clears it"},
    {.name = "note",
     .value = "TEXT",
     .text = &given.note,
     .max = LIMIT_NOTE,
     .help = "set a note; an empty value clears it"},
    {.name = "mute", .flag = &given.mutes, .help = "treat the cause as expected noise"},
    {.name = "unmute", .flag = &given.unmutes, .help = "send alerts for the cause again"},
    {.name = "merge-into",
     .value = "KEY",
     .text = &given.merge_into,
     .max = KEY_BYTES_MAX,
     .help = "move its current and future letters to the cause KEY"},
    {.name = "unmerge", .flag = &given.unmerges, .help = "undo --merge-into"},
    {.name = "split-by",
     .value = "FIELD",
     .text = &given.split_by,
     .max = GROUP_BY_BYTES_MAX,
     .help = "make one cause for each value of key, header.NAME or payload.PATH"},
    {.name = "unsplit", .flag = &given.unsplits, .help = "undo --split-by"},
    OPTION_REASON(&given.reason),
    OPTION_END,
};

static int run_group(struct cli *cli, char **args) {
    int code = check(cli, args[0], &given);
    if (code >= 0)
        return code;
    char key[KEY_BYTES_MAX + 1], target[KEY_BYTES_MAX + 1];
    struct change wanted = given;
    struct group_page page = {.key = key};
    struct remote *r = cli->remote;
    code = find_key(r, args[0], key);
    if (code < 0 && given.merge_into != NULL) {
        code = find_key(r, given.merge_into, target);
        wanted.merge_into = target;
    }
    if (code < 0)
        code = changes_anything(&wanted) ? change(r, &page, &wanted) : show(r, &page);
    group_page_release(&page);
    return code;
}

const struct command group_command = {
    .name = "group",
    .summary = "Show a cause group with a sample error, or update its state",
    .usage = "KEY [--ack [--for DURATION] | --resolve | --open] [options]",
    .help =
        "Shows the lines at which the letters failed, how they differ from other messages, the newest error,\n"
        "and the command that redrives them. Library frames are folded, except in JSON output.\n\n"
        "A unique prefix of the key is sufficient. The state, owner and note are kept when the group\n"
        "becomes empty. A resolved cause that recurs is reopened and marked as regressed.\n\n"
        "Use --ack for a bug that you will fix. Its page stays open, and it sends no further one unless its deaths\n"
        "grow tenfold. That ends early when you resolve the cause, or redrive its last letter. Without --for,\n"
        "a discard of that letter ends it too, and a cause that has no error is acknowledged only until 30 minutes\n"
        "pass without a death.\n\n"
        "Use --mute for failures that you expect. They send no alerts, but still count against a dead_share above 0.\n\n"
        "Neither hides an outage: three late messages without a success still page.\n",
    .examples =
        "  nixie group v3:0123\n"
        "  nixie group v3:0123 --ack --for 1w --owner ann --note 'waiting for the provider'\n"
        "  nixie group v3:0123 --resolve --reason 'fixed in 1.4.3'\n"
        "  nixie group v3:0123 --split-by payload.country\n",
    .args_min = 1,
    .args_max = 1,
    .options = options,
    .run = run_group,
};
