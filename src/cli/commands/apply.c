/* nixie apply: makes the queues of a file what it says, and only where they differ. */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/policy/comparison.h"
#include "cli/policy/keep_omitted.h"
#include "cli/policy/masked_values.h"
#include "cli/policy/planned_targets.h"
#include "cli/policy/policy_file.h"
#include "cli/policy/queue_tables.h"
#include "cli/policy/removals.h"
#include "cli/policy/schedule_pauses.h"
#include "cli/policy/topology.h"
#include "cli/remote.h"
#include "cli/shared/sources.h"
#include "cli/text.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/mem.h"
#include "cli/policy/declared.h"
#include "model/policy/alert.h"
#include "model/policy/sticky_members.h"
#include "model/schedule/hiding.h"
#include "model/source_record.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum stand { STAND_SAME, STAND_NEW, STAND_OTHER }; /* of a queue's policy on the server */

enum { ETAG_MAX = 64 };

struct apply {
    const struct cli *cli;
    struct remote *remote;
    struct policy_file file;
    enum stand *stands;           /* of each entry; STAND_SAME once it is applied */
    char (*etags)[ETAG_MAX];      /* of each entry as it was shown; empty: none */
    struct json **merged_sources; /* of each source; NULL: it applies as given */
    bool was_confirmed;           /* a person reviewed the differences */
    bool keeps_omitted, is_dry_run;
    size_t created, changed;
    size_t unvalidated; /* of those, in a dry run */
    size_t sources_changed, topology_changed;
    struct out out;
    const char *reason;
};

/* -- as shown -------------------------------------------------------------------------------- */

static void print_page(const struct json *item) {
    const struct json *members = json_get(item, "members");
    struct buf line;
    buf_init(&line, TEXT_BYTES_MAX);
    bool is_source = json_get(item, "source") != NULL;
    buf_add_str(&line, is_source ? "source " : "");
    buf_add_span(&line, reply_text(item, is_source ? "source" : "queue"));
    buf_add_str(&line, span_equal_str(reply_text(item, "action"), "create") ? ": new" : ":");
    out_line(buf_span(&line));
    for (size_t i = 0; i < json_count(members); i++) {
        const struct json *m = json_at(members, i), *old = json_get(m, "old");
        buf_clear(&line);
        buf_add_str(&line, "  ");
        buf_add_span(&line, reply_text(m, "member"));
        buf_add_str(&line, ": ");
        if (old != NULL) {
            json_dump(old, &line);
            buf_add_str(&line, " -> ");
        }
        json_dump_or_null(json_get(m, "new"), &line);
        out_line(buf_span(&line));
    }
    buf_release(&line);
}

static void print_topology(const struct json *counts) {
    out_line(span_str("topology:"));
    for (size_t i = 0; i < json_count(counts); i++) {
        struct span section = json_name_at(counts, i);
        (void)printf("  %.*s: %" PRId64 " to create or change\n", (int)section.n,
                     (const char *)section.p, json_integer(json_member_at(counts, i)));
    }
}

static void print_item(struct apply *a, const struct buf *text) {
    struct json *item = json_parse(buf_span(text), &(struct json_error){0});
    if (a->cli->format != FORMAT_TABLE)
        out_item(&a->out, item);
    else if (json_get(item, "topology") != NULL)
        print_topology(json_get(item, "topology"));
    else
        print_page(item);
    json_free(item);
}

/* The policy as the server would show it: without its secrets. */
static struct json *policy_json(const struct policy *p, const struct policy_texts *t) {
    struct buf text;
    struct json_writer w;
    struct json_error error;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    policy_to_masked_json(p, t, &w);
    struct json *v = json_parse(buf_span(&text), &error);
    buf_release(&text);
    return v;
}

/* A secret in the file may be another than the one on the server, which does not show it. */
static bool has_secret(const struct policy_texts *t) {
    struct json *alerts = json_parse_stored(t->alerts);
    bool has = false;
    for (size_t i = 0; i < json_count(alerts) && !has; i++) {
        struct span secret = reply_text(json_at(alerts, i), "secret");
        has = secret.n > 0 && !span_equal_str(secret, ALERT_SECRET_MASK);
    }
    json_free(alerts);
    return has;
}

static bool has_push(const struct policy_entry *e) {
    return json_is(json_get(e->given, "push"), JSON_OBJECT);
}

static bool has_masked_schedules(const struct policy_entry *e) {
    struct buf storage = {.max = SIZE_MAX};
    const bool has = !span_equal(schedules_hide(e->texts.extensions, HIDE_MASKED_CONTENT, &storage),
                                 e->texts.extensions);
    buf_release(&storage);
    return has;
}

static void put_secret_difference(struct comparison *c, const char *member) {
    json_begin(c->w, '{');
    json_name(c->w, "member");
    json_put_str(c->w, member);
    json_name(c->w, "old");
    json_put_str(c->w, ALERT_SECRET_MASK);
    json_name(c->w, "new");
    json_put_str(c->w, "another");
    json_end(c->w, '}');
    c->differences++;
}

/* An empty document needs no other permission, whereas the real change can be forbidden for its content. */
static bool may_configure(const struct cli *cli, const char *queue, bool exists) {
    struct remote r;
    remote_init(&r, cli);
    r.repeats_writes = true;
    remote_begin_queue(&r, queue);
    remote_query(&r, "dry_run", "true");
    buf_add_str(&r.body, "{}");
    remote_run(&r, exists ? "PATCH" : "PUT", 0);
    const bool may = r.status != 403;
    remote_release(&r);
    return may;
}

/* Compares and shows; `present` is NULL when the queue is not there. other_secrets: all the same, a
 * put would change the policy. */
static enum stand show(struct apply *a, struct policy_entry *e, const struct json *present,
                       bool other_secrets) {
    const struct policy defaults = policy_default();
    const struct policy_texts no_texts = {0};
    struct json *fallback = policy_json(&defaults, &no_texts);
    const struct policy inherited = policy_on_server_of(&e->policy, present);
    struct json *wanted = policy_json(&inherited, &e->texts);
    struct buf text;
    struct json_writer w;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    json_name(&w, "queue");
    json_put_str(&w, e->queue);
    json_name(&w, "action");
    json_put_str(&w, present != NULL ? "change" : "create");
    json_name(&w, "members");
    json_begin(&w, '[');
    struct comparison c = {.old = present != NULL ? json_get(present, "policy") : fallback,
                           .new = wanted,
                           .is_new = present == NULL,
                           .w = &w};
    comparison_run(&c);
    comparison_add_removed_extensions(&c);
    if (e->protocols != NULL)
        comparison_add_protocols(&c, e, json_get(present, "protocols"));
    if (other_secrets && c.differences == 0)
        put_secret_difference(&c, has_masked_schedules(e) ? "masked values"
                                  : has_push(e)           ? "secrets"
                                                          : "alerts.secret");
    json_end(&w, ']');
    enum stand stand = present == NULL ? STAND_NEW : c.differences == 0 ? STAND_SAME : STAND_OTHER;
    e->is_unvalidated =
        a->is_dry_run && stand != STAND_SAME && !may_configure(a->cli, e->queue, present != NULL);
    if (e->is_unvalidated) {
        json_name(&w, "validated");
        json_put_bool(&w, false);
    }
    json_end(&w, '}');
    if (stand != STAND_SAME)
        print_item(a, &text);
    buf_release(&text);
    json_free(wanted);
    json_free(fallback);
    return stand;
}

/* `present` is NULL for a new source. */
static void show_source(struct apply *a, const char *name, const struct json *given,
                        const struct json *present) {
    struct json *wanted = source_definition_of(given);
    struct buf text;
    struct json_writer w;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    body_put_text(&w, "source", name);
    body_put_text(&w, "action", present != NULL ? "change" : "create");
    json_name(&w, "members");
    json_begin(&w, '[');
    struct comparison c = {.old = present, .new = wanted, .is_new = present == NULL, .w = &w};
    for (const char *const *member = source_members; *member != NULL; member++)
        comparison_add_member(&c, *member);
    json_end(&w, ']');
    json_end(&w, '}');
    if (c.differences > 0)
        print_item(a, &text);
    a->sources_changed += c.differences > 0;
    buf_release(&text);
    json_free(wanted);
}

/* -- asking the server ----------------------------------------------------------------------- */

static void begin_put(struct apply *a, struct remote *r, const struct policy_entry *e) {
    struct json_writer w;
    remote_begin_queue(r, e->queue);
    remote_query(r, "reason", a->reason);
    json_writer_init(&w, &r->body);
    policy_to_json(&e->policy, &e->texts, &w);
    struct json *whole = json_parse_stored(buf_span(&r->body));
    struct json *own = policy_document_without(whole, ~(unsigned)policy_own(&e->policy).declared);
    buf_clear(&r->body);
    json_dump_exact(own, &r->body);
    json_free(own);
    json_free(whole);
    json_reopen(&r->body);
    for (const char *const *name = STICKY_MEMBERS; *name != NULL; name++)
        if (json_is(json_get(e->given, *name), JSON_NULL))
            buf_printf(&r->body, ",\"%s\":null", *name);
    if (e->protocols != NULL) {
        buf_add_str(&r->body, ",\"protocols\":");
        json_dump(e->protocols, &r->body);
    }
    buf_add_byte(&r->body, '}');
}

static void put(struct apply *a, struct remote *r, const struct policy_entry *e, bool is_dry_run) {
    begin_put(a, r, e);
    if (is_dry_run)
        remote_query(r, "dry_run", "true");
    const char *etag = a->etags[e - a->file.entries];
    if ((a->was_confirmed || e->merged != NULL || e->only_declares) && etag[0] != '\0')
        remote_header(r, "If-Match: ", etag);
    remote_run(r, "PUT", 0);
}

/* Where only the server can tell: whether a put would change anything. A put that would fail is left
 * to fail when it is done. */
static bool would_change(struct apply *a, const struct policy_entry *e) {
    struct remote r;
    remote_init(&r, a->cli);
    put(a, &r, e, true);
    bool does = remote_is_success(&r) && span_equal_str(reply_text(r.reply, "action"), "change");
    remote_release(&r);
    return does;
}

static const struct json *wanted_source(const struct apply *a, size_t i) {
    return a->merged_sources[i] != NULL ? a->merged_sources[i] : json_member_at(a->file.sources, i);
}

/* A missing source is no error. */
static int get_source(struct remote *r, const char *name) {
    remote_begin_source(r, name);
    remote_run(r, "GET", 0);
    return r->status == 404 ? -1 : remote_check(r, name);
}

/* A definition with another URL inherits nothing, because the stored options may hold credentials. */
static int merge_source(struct apply *a, size_t i) {
    struct remote *r = a->remote;
    const struct json *given = json_member_at(a->file.sources, i), *url = json_get(given, "url");
    const char *name = (const char *)json_name_at(a->file.sources, i).p;
    const int code = get_source(r, name);
    if (code >= 0 || url == NULL || !json_is_same(url, json_get(r->reply, "url")))
        return code;
    struct json *stored = source_definition_of(r->reply);
    a->merged_sources[i] = keep_omitted(given, stored);
    struct buf members = {.max = SIZE_MAX};
    keep_omitted_list("", given, NULL, a->merged_sources[i], &members);
    policy_file_note_kept(a->cli, name, &members);
    buf_release(&members);
    json_free(stored);
    return -1;
}

static int compare_sources(struct apply *a) {
    struct remote *r = a->remote;
    for (size_t i = 0; i < json_count(a->file.sources); i++) {
        const char *name = (const char *)json_name_at(a->file.sources, i).p;
        int code = input_check_queue(a->cli, name);
        if (code >= 0)
            return code;
        if (a->keeps_omitted && (code = merge_source(a, i)) >= 0)
            return code;
        if ((code = source_put(r, name, wanted_source(a, i), true, NULL)) >= 0 ||
            (code = get_source(r, name)) >= 0)
            return code;
        show_source(a, name, wanted_source(a, i), r->status == 404 ? NULL : r->reply);
    }
    return -1;
}

static int compare_topology(struct apply *a) {
    if (a->file.topology == NULL)
        return -1;
    struct buf text;
    struct json_writer w;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    json_name(&w, "topology");
    json_begin(&w, '{');
    int code = topology_compare(a->remote, &a->file, &w, &a->topology_changed);
    json_end(&w, '}');
    json_end(&w, '}');
    if (a->topology_changed > 0)
        print_item(a, &text);
    buf_release(&text);
    return code;
}

static int compare_all(struct apply *a) {
    size_t errors = 0;
    struct remote *r = a->remote;
    for (size_t i = 0; i < a->file.count; i++) {
        struct policy_entry *e = &a->file.entries[i];
        remote_begin_queue(r, e->queue);
        remote_run(r, "GET", 0);
        int code = r->status == 404 ? -1 : remote_check(r, e->queue);
        if (code >= 0)
            return code;
        bool is_there = r->status != 404;
        if (is_there && json_get(e->given, "push") == NULL)
            masked_push_url_replace(&r->reply);
        const struct json *present = is_there ? json_get(r->reply, "policy") : NULL;
        errors += masked_values_check(a->cli, &a->file, e, present);
        if ((code = schedule_pauses_check(a->cli, e, present)) >= 0)
            return code;
        if (a->keeps_omitted)
            errors += policy_file_keep_omitted(a->cli, &a->file, e, is_there ? r->reply : NULL);
        else
            errors += policy_file_keep_sticky(a->cli, &a->file, e, present);
        bool other_secrets = is_there &&
                             (has_secret(&e->texts) || has_push(e) || has_masked_schedules(e)) &&
                             would_change(a, e);
        a->stands[i] = show(a, e, is_there ? r->reply : NULL, other_secrets);
        e->will_be_created =
            !is_there || (reply_text(r->reply, "deleted_at").n > 0 && a->stands[i] != STAND_SAME);
        e->only_declares = a->stands[i] == STAND_SAME &&
                           reply_text(r->reply, "deleted_at").n == 0 &&
                           declares_other_members(&e->policy, r->reply);
        struct span etag = reply_text(r->reply, "etag");
        if (etag.n > 0)
            snprintf(a->etags[i], ETAG_MAX, "\"%.*s\"", (int)etag.n, (const char *)etag.p);
        a->created += a->stands[i] == STAND_NEW;
        a->changed += a->stands[i] == STAND_OTHER;
        a->unvalidated += e->is_unvalidated;
        if (a->stands[i] == STAND_OTHER && !e->is_unvalidated) {
            begin_put(a, r, e);
            (void)removals_preview_queue(r, "PUT");
        }
    }
    int code = errors > 0 ? CLI_FAILED : compare_sources(a);
    return code < 0 ? compare_topology(a) : code;
}

/* -- doing it -------------------------------------------------------------------------------- */

static int report_conflict(const struct apply *a, const struct policy_entry *e, enum err conflict) {
    char message[128];
    (void)snprintf(message, sizeof message, "would be refused: %s", err_text(conflict));
    policy_file_error(a->cli, &a->file, e->queue, "dead_target", message);
    return CLI_CONFLICT;
}

static bool is_accepted(struct apply *a, const struct policy_entry *e, enum err *ret_conflict) {
    put(a, a->remote, e, a->is_dry_run);
    return a->is_dry_run ? planned_targets_accept(a->remote, &a->file, e, ret_conflict)
                         : remote_is_success(a->remote);
}

/* One pass over what is left; *ret_done of them went through. What is in conflict may fit once
 * others are done: a target that must allow it first, a circle that is turned round. So it is said
 * only when is_last. */
static int pass(struct apply *a, bool is_last, size_t *ret_done) {
    int worst = -1;
    *ret_done = 0;
    for (size_t i = 0; i < a->file.count; i++) {
        if (a->stands[i] == STAND_SAME)
            continue;
        struct policy_entry *e = &a->file.entries[i];
        enum err conflict = OK;
        if (e->is_unvalidated || is_accepted(a, e, &conflict)) {
            a->stands[i] = STAND_SAME;
            e->is_accepted = true;
            ++*ret_done;
        } else if ((a->remote->status != 409 && conflict == OK) || is_last) {
            int code = conflict != OK ? report_conflict(a, e, conflict)
                                      : remote_check(a->remote, e->queue);
            a->stands[i] = STAND_SAME; /* never again */
            worst = worst < 0 ? code : worst;
        }
    }
    return worst;
}

/* A dry run makes the same requests in the same order. */
static int put_queues(struct apply *a, size_t *ret_done) {
    size_t wanted = a->created + a->changed, done = 0, n;
    int code = -1;
    do {
        int failed = pass(a, false, &n);
        code = code < 0 ? failed : code;
        done += n;
    } while (n > 0 && done < wanted);
    int failed = pass(a, true, &n);
    *ret_done = done + n;
    return code < 0 ? failed : code;
}

static int put_topology(struct apply *a, enum topology_phase phase) {
    return a->topology_changed > 0 ? topology_apply(a->remote, &a->file, phase, a->reason) : -1;
}

static int put_all(struct apply *a) {
    int code = put_topology(a, TOPOLOGY_BEFORE_QUEUES);
    if (code >= 0)
        return code;
    size_t done;
    code = put_queues(a, &done);
    done += a->topology_changed > 0;
    if (code < 0)
        code = put_topology(a, TOPOLOGY_AFTER_QUEUES);
    for (const struct policy_entry *e = a->file.entries; e < a->file.entries + a->file.count; e++)
        if (e->is_accepted)
            queue_table_check_policy(a->cli, e->queue, e->merged != NULL ? e->merged : e->given);
    /* Sources come last, so that their first records meet the new policies. */
    for (size_t i = 0; code < 0 && a->sources_changed > 0 && i < json_count(a->file.sources); i++) {
        const char *name = (const char *)json_name_at(a->file.sources, i).p;
        code = source_put(a->remote, name, wanted_source(a, i), false, a->reason);
        if (code < 0)
            queue_table_check_source(a->cli, name, wanted_source(a, i));
        done += code < 0;
    }
    if (code < 0)
        return CLI_DONE;
    return done > 0 ? CLI_PARTLY : code;
}

/* A value that the file states must stay when the server's default changes, and one that it omits must follow. Nothing changes now, so a
 * refusal is no failure. */
static void store_declarations(struct apply *a) {
    for (const struct policy_entry *e = a->file.entries; e < a->file.entries + a->file.count; e++) {
        if (!e->only_declares)
            continue;
        put(a, a->remote, e, false);
        if (remote_is_success(a->remote))
            cli_note(a->cli,
                     "%s: no value changes, but the server now knows which ones the file states",
                     e->queue);
        else
            cli_note(a->cli,
                     "%s: the server did not store which settings the file declares (status %ld)",
                     e->queue, (long)a->remote->status);
    }
}

static int ask(const struct apply *a) {
    char question[128];
    (void)snprintf(question, sizeof question, "Create %zu queues, change %zu%s%s?", a->created,
                   a->changed, a->topology_changed > 0 ? ", apply the topology" : "",
                   a->sources_changed > 0 ? ", and apply the sources" : "");
    return ask_yes(a->cli, question);
}

/* The comparison has already validated the topology and the sources. */
static int check_all(struct apply *a) {
    if (a->unvalidated > 0)
        cli_error(
            a->cli,
            "warning: the server has not validated the changes to %zu queue%s, which this token may not configure",
            a->unvalidated, a->unvalidated == 1 ? "" : "s");
    size_t done;
    const int code = put_queues(a, &done);
    return code < 0 ? CLI_DONE : code;
}

static int run(struct apply *a, bool is_sure) {
    out_begin(&a->out, a->cli, true, NULL, 0);
    int code = out_finish(&a->out, compare_all(a));
    if (code >= 0)
        return code;
    cli_note(a->cli, "%zu to create, %zu to change, %zu unchanged", a->created, a->changed,
             a->file.count - a->created - a->changed);
    if (a->file.sources != NULL)
        cli_note(a->cli, "sources: %zu to create or change, %zu unchanged", a->sources_changed,
                 json_count(a->file.sources) - a->sources_changed);
    const bool has_changes = a->created + a->changed + a->sources_changed + a->topology_changed > 0;
    if (a->is_dry_run)
        return has_changes ? check_all(a) : CLI_DONE;
    a->was_confirmed = !is_sure;
    if (has_changes && !is_sure && (code = ask(a)) >= 0)
        return code;
    store_declarations(a);
    return has_changes ? put_all(a) : CLI_DONE;
}

static const char *file, *reason;
static bool is_sure, is_dry_run, keeps_omitted;

static const struct option_spec options[] = {
    {.name = "file",
     .letter = 'f',
     .value = "FILE",
     .text = &file,
     .help = "policy file (-: standard input, with --yes or --dry-run)"},
    {.name = "dry-run",
     .flag = &is_dry_run,
     .help = "show and validate the changes without applying them"},
    {.name = "keep-omitted",
     .flag = &keeps_omitted,
     .help = "keep all settings that the file omits"},
    OPTION_YES(&is_sure),
    OPTION_REASON(&reason),
    OPTION_END,
};

static int run_apply(struct cli *cli, char **args) {
    if (file != NULL && args[0] != NULL)
        return cli_usage_error(cli, "%s: one argument too many", args[0]);
    file = file != NULL ? file : args[0];
    struct apply a = {.cli = cli,
                      .remote = cli->remote,
                      .reason = reason,
                      .keeps_omitted = keeps_omitted,
                      .is_dry_run = is_dry_run};
    if (file == NULL)
        return cli_usage_error(cli, "which file?");
    int code = policy_file_read(cli, file, &a.file);
    if (code >= 0)
        return code;
    a.stands = mem_alloc((a.file.count + 1) * sizeof *a.stands);
    a.etags = mem_alloc((a.file.count + 1) * sizeof *a.etags);
    a.merged_sources = mem_alloc((json_count(a.file.sources) + 1) * sizeof(struct json *));
    code = run(&a, is_sure);
    for (size_t i = 0; i < json_count(a.file.sources); i++)
        json_free(a.merged_sources[i]);
    free(a.merged_sources);
    free(a.stands);
    free(a.etags);
    policy_file_release(&a.file);
    return code;
}

const struct command apply_command = {
    .name = "apply",
    .summary = "Create or update queues from a policy file",
    .usage = "FILE|- [options]",
    .help =
        "The file is YAML. The top-level key queues maps queue names to policies. Omitted settings are\n"
        "reset to their defaults, except that only null removes mask and push. Queues that are not listed\n"
        "are unaffected. The command shows the differences and asks for confirmation before applying them.\n"
        "The key sources maps source names to definitions; it needs the admin role, and a connection need\n"
        "not work. The key topology, which nixie dump --all writes, also needs that role.\n",
    .examples =
        "  nixie apply queues.yaml\n"
        "  nixie apply queues.yaml --dry-run\n"
        "  nixie dump emails | sed 's/max_retries: 3/max_retries: 5/' | nixie apply - --yes\n",
    .args_max = 1,
    .options = options,
    .run = run_apply,
};
