#include "cli/group/page.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/json_merge.h"
#include "cli/group/error.h"
#include "cli/group/hook.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/comparison.h"
#include "cli/suggested_command.h"
#include "cli/text.h"
#include "cli/when.h"
#include "diagnosis/fingerprint/cause.h"

/* -- as text --------------------------------------------------------------------------------- */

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
    const struct span until = reply_text(group, "acknowledged_until");
    if (until.n > 0)
        print_time("ack until", until);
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

static void add_line_versions(struct out *o, const struct json *line) {
    const struct json *versions = member_array(line, "versions");
    struct buf text = {.max = TEXT_BYTES_MAX};
    for (size_t i = 0; i < json_count(versions); i++) {
        buf_add_str(&text, i > 0 ? ", " : "");
        if (json_is(json_at(versions, i), JSON_STRING))
            buf_add_span(&text, json_string(json_at(versions, i)));
    }
    out_cell(o, text.n > 0 ? buf_span(&text) : span_str("-"));
    buf_release(&text);
}

static const struct column line_columns[] = {
    {.title = "COUNT", .member = "count", .is_right = true},
    {.title = "LINE", .member = "line", .is_right = true},
    {.title = "IN", .member = "culprit"},
    {.title = "NEWEST ID", .member = "newest_id", .is_right = true},
    {.title = "WORKER VERSIONS", .cell = add_line_versions},
};

static void print_lines(const struct cli *cli, const struct json *group) {
    const struct json *lines = member_array(group, "lines");
    if (json_count(lines) == 0)
        return;
    const uint64_t dead = reply_count(group, "count"), examined = reply_count(group, "examined");
    const uint64_t all = dead > 0 ? dead : reply_count(json_get(group, "retrying"), "count");
    struct buf text = {.max = TEXT_BYTES_MAX};
    buf_printf(&text, "The %s failed at %zu lines", dead > 0 ? "letters" : "retrying messages",
               json_count(lines));
    if (examined < all) {
        buf_printf(&text, " (examined the newest %s%llu of ", dead > 0 ? "and oldest, " : "",
                   (unsigned long long)examined);
        text_add_grouped(all, &text);
        buf_add_byte(&text, ')');
    }
    buf_add_byte(&text, ':');
    out_line(span_str(""));
    out_line(buf_span(&text));
    buf_release(&text);
    struct out o;
    out_begin(&o, cli, true, OUT_COLUMNS(line_columns));
    (void)out_items(&o, lines);
    (void)out_finish(&o, CLI_DONE);
}

static void print_newest(const struct cli *cli, const struct group_page *p) {
    const struct json *letter = p->newest;
    struct buf text;
    struct span worker = reply_text(json_get(letter, "death"), "worker"),
                version = reply_text(json_get(letter, "death"), "worker_version");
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
    if (error_print(letter, p->queue)) {
        buf_clear(&text);
        buf_printf(&text, "The whole trace: nixie show %lld",
                   (long long)reply_number(letter, "id", 0));
        command_add_server_options(&text, cli);
        out_line(buf_span(&text));
    }
    if (hook_is_missing(letter))
        hook_print_advice(letter, p->source);
    buf_release(&text);
}

static void print_ids(const struct group_page *p) {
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

static void print_retry_commands(const struct group_page *p) {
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

static void print_redrive_command(const struct cli *cli, const struct group_page *p) {
    if (reply_count(p->group, "count") == 0)
        return;
    struct buf filter = {.max = TEXT_BYTES_MAX}, text = {.max = TEXT_BYTES_MAX};
    buf_printf(&filter, " group:%s", p->key);
    buf_add_str(&text, "  nixie redrive");
    command_add_queue(&text, cli, reply_text(p->group, "queue"), buf_span(&filter), "");
    out_line(span_str(""));
    out_line(span_str("After the fix, redrive the letters:"));
    out_line(buf_span(&text));
    buf_release(&filter);
    buf_release(&text);
}

/* Adds the line number if there is only one, and the newest letter has the same culprit. */
static void print_culprit(const struct group_page *p) {
    struct failure_cause newest;
    cause_read(&(struct failure_facts){.detail = reply_text(p->newest, "detail"),
                                       .frame_rules = error_frame_rules(p->queue)},
               &newest);
    struct buf text = {.max = SIZE_MAX};
    buf_add_span(&text, reply_text(p->group, "culprit"));
    if (json_get(p->group, "lines") == NULL && newest.culprit_line > 0 &&
        span_equal(newest.culprit, buf_span(&text))) {
        buf_add_str(&text, ", line ");
        buf_add_u64(&text, newest.culprit_line);
    }
    print_text("culprit", buf_span(&text));
    buf_release(&text);
}

static void print_page(const struct cli *cli, const struct group_page *p) {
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
    print_lines(cli, group);
    comparison_print(p->comparison, json_get(group, "retrying") != NULL);
    comparison_print(p->recent_comparison, false);
    if (p->newest != NULL)
        print_newest(cli, p);
    print_ids(p);
    print_retry_commands(p);
    print_redrive_command(cli, p);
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

/* The group as the server says it, and more members: newest_letter (without its payload), letters (ids),
 * comparison and recent_comparison. */
static void print_document(const struct cli *cli, const struct group_page *p) {
    static const char *const names[] = {"id",         "error_class", "last_error", "detail",
                                        "deliveries", "died_at",     "death"};
    struct buf text;
    struct json_writer w;
    buf_init(&text, TEXT_BYTES_MAX);
    json_dump(p->group, &text);
    if (p->letters != NULL && text.n > 2) {
        json_reopen(&text);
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
        if (p->recent_comparison != NULL) {
            buf_add_str(&text, ",\"recent_comparison\":");
            json_dump_exact(p->recent_comparison, &text);
        }
        buf_add_byte(&text, '}');
    }
    out_text(cli, buf_span(&text));
    buf_release(&text);
}

int group_page_print(const struct cli *cli, const struct group_page *p) {
    if (cli->format == FORMAT_TABLE)
        print_page(cli, p);
    else
        print_document(cli, p);
    return out_check(cli, CLI_DONE);
}

void group_page_release(struct group_page *p) {
    struct json *replies[] = {p->group,  p->letters,    p->newest,           p->queue,
                              p->source, p->comparison, p->recent_comparison};
    for (size_t i = 0; i < sizeof replies / sizeof *replies; i++)
        json_free(replies[i]);
}
