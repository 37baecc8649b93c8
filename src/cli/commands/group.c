/* nixie group: one cause on one page, and what people say of it. */
#include "base/clock.h"
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/comparison.h"
#include "cli/shared/group_state.h"
#include "cli/text.h"
#include "cli/when.h"
#include "diagnosis/fingerprint/cause.h"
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
    if (remote_is_success(r) && reply_number(r->reply, "total", -1) == 0) {
        list_by_prefix(r, key, true);
        if (r->status == 422) /* an older server */
            list_by_prefix(r, key, false);
    }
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

/* -- the page -------------------------------------------------------------------------------- */

struct page {
    const char *key;
    struct json *group;
    struct json *letters; /* reply with the newest ones; NULL: not asked for */
    struct json *newest;  /* the newest letter, or else a retrying message; NULL: there is none */
    struct json *comparison; /* with succeeded messages; NULL if it is not available */
};

static void print_text(const char *name, struct span text) {
    if (text.n > 0)
        out_fact(name, text);
}

static void print_time(const char *name, struct span utc) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    when_add(utc, &text);
    out_fact(name, buf_span(&text));
    buf_release(&text);
}

static void print_counts(const struct json *group) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_add_grouped(reply_count(group, "count"), &text);
    buf_add_str(&text, " dead, ");
    text_add_grouped(reply_count(group, "open"), &text);
    buf_add_str(&text, " redriven and unfinished");
    out_fact("letters", buf_span(&text));
    buf_clear(&text);
    text_add_grouped(reply_count(group, "last_hour"), &text);
    buf_add_str(&text, " in the last hour, ");
    text_add_grouped(reply_count(group, "last_day"), &text);
    buf_add_str(&text, " in the last day, ");
    text_add_grouped(reply_count(group, "total"), &text);
    buf_add_str(&text, " in total");
    out_fact("deaths", buf_span(&text));
    buf_release(&text);
}

static void print_retrying(const struct json *retrying) {
    if (retrying == NULL)
        return;
    struct buf text = {.max = TEXT_BYTES_MAX};
    text_add_counted(reply_count(retrying, "count"), "message", "messages", &text);
    if (member_is_true(retrying, "failing")) {
        buf_add_str(&text, ", failing since ");
        when_add(reply_text(retrying, "failing_since"), &text);
    }
    const struct json *versions = member_array(retrying, "versions");
    for (size_t i = 0; i < json_count(versions); i++) {
        buf_add_str(&text, i == 0 ? ", on version " : ", ");
        buf_add_span(&text, reply_text(json_at(versions, i), "version"));
    }
    out_fact("retrying", buf_span(&text));
    buf_release(&text);
}

static void print_state(const struct json *group) {
    struct buf text;
    struct span since = reply_text(group, "state_at"),
                regressed = reply_text(group, "regressed_at");
    /* Without a letter it shows as resolved, whatever was said of it last; state_at is of that. */
    bool is_empty = reply_count(group, "count") + reply_count(group, "open") == 0;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_add_span(&text, reply_text(group, "state"));
    if (is_empty && span_equal_str(reply_text(group, "state"), "resolved"))
        buf_add_str(&text, ": no dead letters left");
    else if (since.n > 0) {
        buf_add_str(&text, ", since ");
        when_add(since, &text);
    }
    out_fact("state", buf_span(&text));
    if (group_acknowledged_until(group) != 0) {
        char until[TIME_TEXT_SIZE];
        time_format(group_acknowledged_until(group), until);
        print_time("ack until", span_str(until));
    }
    if (regressed.n > 0) {
        int64_t quiet_s = reply_number(group, "quiet_seconds", -1);
        buf_clear(&text);
        when_add(regressed, &text);
        if (quiet_s >= 0 && quiet_s < INT64_MAX / 1000) {
            buf_add_str(&text, ", after it had been quiet for ");
            text_add_duration(quiet_s * 1000, &text);
        }
        out_fact("regressed", buf_span(&text));
    }
    print_text("owner", reply_text(group, "owner"));
    print_text("note", reply_text(group, "note"));
    buf_release(&text);
}

static void print_rules(const struct json *group) {
    if (json_get(group, "muted") != NULL)
        out_fact("alerts", span_str("muted"));
    print_text("merged into", reply_text(group, "merged_into"));
    print_text("split by", reply_text(group, "split_by"));
    print_text("split from", reply_text(group, "split_from"));
    const struct json *successors = json_get(group, "moved_to");
    for (size_t i = 0; json_is(successors, JSON_ARRAY) && i < json_count(successors); i++)
        if (json_is(json_at(successors, i), JSON_STRING))
            out_fact("moved to", json_string(json_at(successors, i)));
    if (json_get(group, "regrouping") != NULL)
        out_fact("regrouping", span_str("its letters are being moved in the background"));
}

static const struct column version_columns[] = {
    {.title = "DEAD", .member = "count", .is_right = true},
    {.title = "DEATHS", .member = "total", .is_right = true},
    {.title = "WORKER VERSION", .member = "version"},
};

static void print_versions(const struct cli *cli, const struct json *versions) {
    struct out o;
    size_t n = json_is(versions, JSON_ARRAY) ? json_count(versions) : 0;
    if (n == 0)
        return;
    out_line(span_str(""));
    out_begin(&o, cli, true, OUT_COLUMNS(version_columns));
    for (size_t i = 0; i < n; i++)
        out_item(&o, json_at(versions, i));
    (void)out_finish(&o, CLI_DONE); /* whoever prints the page checks standard output */
}

/* One full error. */
static void print_newest(const struct json *letter) {
    struct buf text;
    struct span worker = reply_text(json_get(letter, "death"), "worker"),
                version = reply_text(json_get(letter, "death"), "worker_version"),
                error = reply_text(letter, "last_error"), detail = reply_text(letter, "detail");
    buf_init(&text, TEXT_BYTES_MAX);
    const bool is_dead = json_get(letter, "death") != NULL;
    buf_printf(&text, is_dead ? "Newest dead letter %lld, from " : "Retrying message %lld",
               (long long)reply_number(letter, "id", 0));
    if (is_dead)
        when_add(reply_text(letter, "died_at"), &text);
    if (reply_count(letter, "deliveries") > 0) {
        buf_add_str(&text, " after ");
        text_add_counted(reply_count(letter, "deliveries"), "attempt", "attempts", &text);
    }
    if (worker.n > 0)
        buf_printf(&text, ", worker %.*s", (int)worker.n, (const char *)worker.p);
    if (version.n > 0)
        buf_printf(&text, " (%.*s)", (int)version.n, (const char *)version.p);
    out_line(span_str(""));
    out_line(buf_span(&text));
    out_lines(reply_text(letter, "error_class"), 2);
    out_lines(error, 2);
    out_lines(detail, 2);
    buf_release(&text);
}

static void print_ids(const struct page *p) {
    const struct json *letters = json_get(p->letters, "letters");
    size_t n = json_is(letters, JSON_ARRAY) ? json_count(letters) : 0;
    uint64_t count = reply_count(p->group, "count");
    if (n == 0)
        return;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_add_str(&text, "Dead letters, newest first:");
    for (size_t i = 0; i < n; i++)
        buf_printf(&text, " %lld", (long long)reply_number(json_at(letters, i), "id", 0));
    if (count > n) {
        buf_add_str(&text, " and ");
        text_add_grouped(count - n, &text);
        buf_add_str(&text, " more");
    }
    buf_printf(&text, " (nixie dead group:%s)", p->key);
    out_line(span_str(""));
    out_line(buf_span(&text));
    buf_release(&text);
}

static void print_retry_commands(const struct page *p) {
    if (reply_count(json_get(p->group, "retrying"), "count") == 0)
        return;
    struct buf text = {.max = TEXT_BYTES_MAX};
    buf_printf(
        &text,
        "To list the retrying messages, or to retry them now, give the filter group:%s to nixie ls or nixie hurry.",
        p->key);
    out_line(span_str(""));
    out_line(buf_span(&text));
    buf_release(&text);
}

/* Adds the line number if the newest letter has the same culprit. */
static void print_culprit(const struct page *p) {
    struct failure_cause newest;
    cause_read(&(struct failure_facts){.detail = reply_text(p->newest, "detail")}, &newest);
    struct buf text = {.max = SIZE_MAX};
    buf_add_span(&text, reply_text(p->group, "culprit"));
    if (newest.culprit_line > 0 && span_equal(newest.culprit, buf_span(&text))) {
        buf_add_str(&text, ", line ");
        buf_add_u64(&text, newest.culprit_line);
    }
    print_text("culprit", buf_span(&text));
    buf_release(&text);
}

static void print_page(const struct cli *cli, const struct page *p) {
    const struct json *group = p->group;
    out_fact("cause", reply_text(group, "title"));
    print_culprit(p);
    print_text("distinction", reply_text(group, "distinction"));
    out_fact("key", reply_text(group, "key"));
    out_fact("queue", reply_text(group, "queue"));
    out_fact("reason", reply_text(group, "reason"));
    print_text("error class", reply_text(group, "error_class"));
    print_retrying(json_get(group, "retrying"));
    print_counts(group);
    print_time("first seen", reply_text(group, "first_seen"));
    print_time("last seen", reply_text(group, "last_seen"));
    print_state(group);
    print_rules(group);
    print_versions(cli, json_get(group, "versions"));
    comparison_print(p->comparison, json_get(group, "retrying") != NULL);
    if (p->newest != NULL)
        print_newest(p->newest);
    print_ids(p);
    print_retry_commands(p);
}

/* -- as JSON --------------------------------------------------------------------------------- */

static void put_members(struct json_writer *w, const struct json *v, const char *const *names,
                        size_t n) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    for (size_t i = 0; i < n; i++) {
        const struct json *member = json_get(v, names[i]);
        if (member == NULL)
            continue;
        buf_clear(&text);
        json_dump(member, &text);
        json_name(w, names[i]);
        json_put_raw(w, buf_span(&text));
    }
    buf_release(&text);
}

/* The group as the server says it, and more members: newest_letter (without its payload), letters (ids) and
 * comparison. */
static void print_document(const struct cli *cli, const struct page *p) {
    static const char *const names[] = {"id",         "error_class", "last_error", "detail",
                                        "deliveries", "died_at",     "death"};
    struct buf text;
    struct json_writer w;
    buf_init(&text, TEXT_BYTES_MAX);
    json_dump(p->group, &text);
    if (p->letters != NULL && text.n > 2) {
        text.n--; /* the bracket */
        buf_add_str(&text, ",\"newest_letter\":");
        json_writer_init(&w, &text);
        if (json_get(p->newest, "death") != NULL) {
            json_begin(&w, '{');
            put_members(&w, p->newest, names, sizeof names / sizeof names[0]);
            json_end(&w, '}');
        } else {
            json_put_null(&w);
        }
        buf_add_str(&text, ",\"letters\":");
        json_writer_init(&w, &text);
        json_begin(&w, '[');
        const struct json *letters = json_get(p->letters, "letters");
        for (size_t i = 0; json_is(letters, JSON_ARRAY) && i < json_count(letters); i++)
            json_put_i64(&w, reply_number(json_at(letters, i), "id", 0));
        json_end(&w, ']');
        if (p->comparison != NULL) {
            buf_add_str(&text, ",\"comparison\":");
            json_dump_exact(p->comparison, &text);
        }
        buf_add_byte(&text, '}');
    }
    out_text(cli, buf_span(&text));
    buf_release(&text);
}

static int print(const struct cli *cli, const struct page *p) {
    if (cli->format == FORMAT_TABLE)
        print_page(cli, p);
    else
        print_document(cli, p);
    return out_check(cli, CLI_DONE);
}

/* -- show ------------------------------------------------------------------------------------ */

static int get_letters(struct remote *r, struct page *p) {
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
    const struct json *letters = json_get(p->letters, "letters");
    const int64_t id = json_is(letters, JSON_ARRAY) && json_count(letters) > 0
                           ? reply_number(json_at(letters, 0), "id", 0)
                           : reply_number(json_get(p->group, "retrying"), "newest_id", 0);
    if (id == 0)
        return -1;
    remote_begin(r);
    buf_printf(&r->path, "/messages/%lld", (long long)id);
    remote_run(r, "GET", 0);
    if (r->status == 404) /* gone meanwhile */
        return -1;
    code = remote_check(r, p->key);
    if (code < 0) {
        p->newest = r->reply;
        r->reply = NULL;
    }
    return code;
}

static int get_comparison(struct remote *r, struct page *p) {
    begin(r, p->key);
    buf_add_str(&r->path, "/differences");
    remote_run(r, "GET", 0);
    if (r->status == 403 || r->status == 404) /* no access to the successes, or an older server */
        return -1;
    int code = remote_check(r, p->key);
    if (code < 0) {
        p->comparison = r->reply;
        r->reply = NULL;
    }
    return code;
}

static int show(struct remote *r, struct page *p) {
    begin(r, p->key);
    int code = remote_take(r, "GET", p->key, &p->group);
    if (code < 0)
        code = get_letters(r, p);
    if (code < 0 && p->newest != NULL)
        code = get_comparison(r, p);
    return code < 0 ? print(r->cli, p) : code;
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

static int change(struct remote *r, struct page *p, const struct change *c) {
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
    return code < 0 ? print(r->cli, p) : code;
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
     .help = "make one cause for each value of header.NAME or payload.PATH"},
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
    struct page page = {.key = key};
    struct remote *r = cli->remote;
    code = find_key(r, args[0], key);
    if (code < 0 && given.merge_into != NULL) {
        code = find_key(r, given.merge_into, target);
        wanted.merge_into = target;
    }
    if (code < 0)
        code = changes_anything(&wanted) ? change(r, &page, &wanted) : show(r, &page);
    json_free(page.group);
    json_free(page.letters);
    json_free(page.newest);
    json_free(page.comparison);
    return code;
}

const struct command group_command = {
    .name = "group",
    .summary = "Show a cause group with a sample error, or update its state",
    .usage = "KEY [--ack [--for DURATION] | --resolve | --open] [options]",
    .help =
        "A unique prefix of the key is sufficient. The state, owner and note are kept when the group\n"
        "becomes empty. A resolved cause that recurs is reopened and marked as regressed.\n\n"
        "Use --ack for a bug that you will fix. Its page stays open, and it sends no further one unless its deaths\n"
        "grow tenfold. That ends early when you resolve the cause, or redrive or discard its last letter. Without\n"
        "--for, a cause that has no error is acknowledged only until 30 minutes pass without a death.\n\n"
        "Use --mute for failures that you expect. They send no alerts, but still count against dead_share. In a\n"
        "queue without the objective triage_seconds, they also count against finish_seconds.\n\n"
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
