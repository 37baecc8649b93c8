/* nixie doctor: what is likely to hurt, of a running server or of policies in a file. */
#include "doctor/doctor.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/time_zone.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/policy/policy_file.h"
#include "cli/remote.h"
#include "cli/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { EXAMPLE_QUEUES = 3, GROUPS_MAX = 256 };

/* The findings with one code and severity. The server counts as a queue without a name. */
struct group {
    struct json **examples; /* the findings of the first EXAMPLE_QUEUES queues */
    size_t example_count;
    uint64_t queues;
    uint64_t last_queue_hash; /* a queue's findings arrive together */
    bool is_uniform;          /* all have the same fact and fix */
};

struct report {
    const struct cli *cli;
    struct out out; /* unless it is a page */
    enum severity worst;
    bool has_binding; /* a finding that is not advisory */
    uint64_t count;
    size_t group_count;
    struct group groups[GROUPS_MAX];
};

static bool lists_all, is_strict;

static void report_begin(struct report *p, const struct cli *cli) {
    *p = (struct report){.cli = cli};
    out_begin(&p->out, cli, true, NULL, 0);
}

static void print_severity(int severity) {
    enum colour colour = !colour_is_on()                 ? COLOUR_NONE
                         : severity == SEVERITY_CRITICAL ? COLOUR_BAD
                         : severity == SEVERITY_WARN     ? COLOUR_WARN
                                                         : COLOUR_NONE;
    (void)printf("%s%-8s%s  ", colour_start(colour),
                 severity >= 0 ? severity_name((enum severity)severity) : "?",
                 colour != COLOUR_NONE ? COLOUR_END : "");
}

static int severity_of(const struct json *finding) {
    return severity_parse(reply_text(finding, "severity"));
}

/* Two lines: the subject with the fact, and the fix. */
static void print_entry(const struct json *finding, struct span subject) {
    struct buf line;
    buf_init(&line, TEXT_BYTES_MAX);
    print_severity(severity_of(finding));
    buf_add_span(&line, reply_text(finding, "code"));
    buf_add_str(&line, "  ");
    buf_add_span(&line, subject);
    buf_add_str(&line, ": ");
    buf_add_span(&line, reply_text(finding, "fact"));
    if (severity_of(finding) > SEVERITY_INFO && member_is_true(finding, "advisory"))
        buf_add_str(&line, " (advisory)");
    out_line(buf_span(&line));
    buf_clear(&line);
    buf_add_str(&line, "               fix: ");
    buf_add_span(&line, reply_text(finding, "fix"));
    out_line(buf_span(&line));
    buf_release(&line);
}

static void print_finding(const struct json *finding) {
    struct span queue = reply_text(finding, "queue");
    print_entry(finding, queue.n > 0 ? queue : span_str("(server)"));
}

static bool have_same(const struct json *a, const struct json *b, const char *member) {
    return span_equal(reply_text(a, member), reply_text(b, member));
}

/* NULL if there are too many groups. */
static struct group *group_of(struct report *p, const struct json *finding) {
    for (struct group *g = p->groups; g < p->groups + p->group_count; g++) {
        const struct json *first = g->examples[0];
        if (have_same(first, finding, "code") && have_same(first, finding, "severity") &&
            (reply_text(first, "queue").n > 0) == (reply_text(finding, "queue").n > 0))
            return g;
    }
    if (p->group_count == GROUPS_MAX)
        return NULL;
    p->groups[p->group_count] = (struct group){.is_uniform = true};
    return &p->groups[p->group_count++];
}

static struct json *copy_of(const struct json *finding) {
    struct buf text = {.max = SIZE_MAX};
    json_dump(finding, &text);
    struct json *copy = json_parse(buf_span(&text), &(struct json_error){0});
    buf_release(&text);
    return copy;
}

static void group_add(struct group *g, const struct json *finding) {
    uint64_t queue_hash = hash64(reply_text(finding, "queue"), 0);
    g->queues += g->queues == 0 || queue_hash != g->last_queue_hash;
    g->last_queue_hash = queue_hash;
    if (g->queues <= EXAMPLE_QUEUES) {
        g->examples = mem_grow(g->examples, (g->example_count + 1) * sizeof(struct json *));
        g->examples[g->example_count++] = copy_of(finding);
    }
    g->is_uniform &=
        have_same(g->examples[0], finding, "fact") && have_same(g->examples[0], finding, "fix");
}

/* One entry for all of its queues, unless they are few and their findings differ. */
static void print_group(const struct group *g) {
    if (g->queues == 1 || (g->queues <= EXAMPLE_QUEUES && !g->is_uniform)) {
        for (size_t i = 0; i < g->example_count; i++)
            print_finding(g->examples[i]);
        return;
    }
    struct buf subject;
    buf_init(&subject, TEXT_BYTES_MAX);
    buf_printf(&subject, "%s queues (", number_grouped(g->queues).text);
    for (size_t i = 0; i < g->example_count; i++) {
        if (i > 0 && have_same(g->examples[i - 1], g->examples[i], "queue"))
            continue;
        buf_add_str(&subject, i > 0 ? ", " : "");
        buf_add_span(&subject, reply_text(g->examples[i], "queue"));
    }
    buf_add_str(&subject, g->queues > EXAMPLE_QUEUES ? ", ...)" : ")");
    if (!g->is_uniform) {
        buf_add_str(&subject, ", for example ");
        buf_add_span(&subject, reply_text(g->examples[0], "queue"));
    }
    print_entry(g->examples[0], buf_span(&subject));
    buf_release(&subject);
}

/* Prints the most severe first, and frees them. */
static void flush_groups(struct report *p) {
    for (int severity = SEVERITY_CRITICAL; severity >= -1; severity--) { /* -1: unknown */
        for (size_t i = 0; i < p->group_count; i++) {
            if (severity_of(p->groups[i].examples[0]) == severity)
                print_group(&p->groups[i]);
        }
    }
    bool has_omitted = false;
    for (struct group *g = p->groups; g < p->groups + p->group_count; g++) {
        has_omitted |= g->queues > EXAMPLE_QUEUES;
        for (size_t i = 0; i < g->example_count; i++)
            json_free(g->examples[i]);
        free(g->examples);
    }
    if (has_omitted)
        cli_note(p->cli, "--all lists every queue");
}

static void report_add(struct report *p, const struct json *finding) {
    int severity = severity_of(finding);
    const bool is_binding = !member_is_true(finding, "advisory");
    p->has_binding |= is_binding;
    if (is_binding && severity > (int)p->worst)
        p->worst = (enum severity)severity;
    p->count++;
    if (p->cli->format != FORMAT_TABLE) {
        out_item(&p->out, finding);
        return;
    }
    struct group *group = lists_all ? NULL : group_of(p, finding);
    if (group != NULL)
        group_add(group, finding);
    else
        print_finding(finding);
}

static int report_end(struct report *p, int code) {
    flush_groups(p);
    if (code < 0 && p->count == 0)
        cli_note(p->cli, "nothing found");
    if (code < 0)
        code = p->worst == SEVERITY_CRITICAL                                ? CLI_CRITICAL
               : p->worst == SEVERITY_WARN || (is_strict && p->has_binding) ? CLI_WARN
                                                                            : CLI_DONE;
    return out_finish(&p->out, code);
}

/* -- of a server ----------------------------------------------------------------------------- */

/* One page; `after` becomes where the next begins, empty after the last. */
static int ask_page(struct remote *r, const char *queue, char after[static LIMIT_QUEUE_NAME + 1],
                    struct report *p) {
    remote_begin(r);
    buf_add_str(&r->path, "/doctor");
    remote_query(r, "queue", queue);
    remote_set_queue(r, queue != NULL ? queue : "");
    if (after[0] != '\0')
        remote_query(r, "after", after);
    int code = remote_call(r, "GET", queue);
    if (code >= 0)
        return code;
    const struct json *findings = json_get(r->reply, "findings");
    for (size_t i = 0; json_is(findings, JSON_ARRAY) && i < json_count(findings); i++)
        report_add(p, json_at(findings, i));
    struct span next = reply_text(r->reply, "next");
    if (next.n > LIMIT_QUEUE_NAME || (next.n > 0 && span_equal_str(next, after))) {
        cli_error(r->cli, "the server's list of findings does not advance");
        return CLI_FAILED;
    }
    if (next.n > 0)
        memcpy(after, next.p, next.n);
    after[next.n] = '\0';
    return -1;
}

static int ask_server(const struct cli *cli, const char *queue) {
    struct report p;
    char after[LIMIT_QUEUE_NAME + 1] = "";
    report_begin(&p, cli);
    int code;
    do
        code = ask_page(cli->remote, queue, after, &p);
    while (code < 0 && after[0] != '\0');
    return report_end(&p, code);
}

/* -- of a file ------------------------------------------------------------------------------- */

static void add_finding(void *ctx, const struct finding *f) {
    struct buf text;
    struct json_writer w;
    struct json_error error;
    buf_init(&text, TEXT_BYTES_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    member_put_text(&w, "code", span_str(f->code));
    member_put_text(&w, "severity", span_str(severity_name(f->severity)));
    member_put_text(&w, "queue", f->queue);
    member_put_text(&w, "fact", f->fact);
    member_put_text(&w, "fix", f->fix);
    json_end(&w, '}');
    struct json *finding = json_parse(buf_span(&text), &error);
    report_add(ctx, finding);
    json_free(finding);
    buf_release(&text);
}

/* A target that is not in the file may be on the server: nothing is known of it. */
static enum doctor_target target_of(const struct policy_file *file, const struct policy_entry *e) {
    const struct policy_entry *target = policy_file_find(file, e->texts.target);
    if (target == NULL)
        return TARGET_FINE;
    if (!policy_admits(&target->texts, span_str(e->queue)))
        return TARGET_REFUSES;
    return target->texts.target.n > 0 ? TARGET_MOVES_ON : TARGET_FINE;
}

static int compare_targets(const void *left, const void *right) {
    const struct policy_entry *const *a = left, *const *b = right;
    const int order = span_compare((*a)->texts.target, (*b)->texts.target);
    return order != 0 ? order : (*a > *b) - (*a < *b);
}

/* For each entry, the first one with the same target and another owner, or NULL. The caller frees the array. */
static const struct policy_entry **find_sharers(const struct policy_file *file) {
    const struct policy_entry **sharers = mem_alloc((file->count + 1) * sizeof(void *));
    const struct policy_entry **owned = mem_alloc((file->count + 1) * sizeof(void *));
    size_t count = 0;
    for (const struct policy_entry *e = file->entries; e < file->entries + file->count; e++)
        if (e->texts.target.n > 0 && e->texts.owner.n > 0)
            owned[count++] = e;
    qsort(owned, count, sizeof(void *), compare_targets);
    for (size_t begin = 0, end; begin < count; begin = end) {
        const struct policy_entry *first = owned[begin], *other = NULL;
        for (end = begin; end < count && span_equal(owned[end]->texts.target, first->texts.target);
             end++)
            if (other == NULL && !span_equal(owned[end]->texts.owner, first->texts.owner))
                other = owned[end];
        for (size_t i = begin; i < end; i++)
            sharers[owned[i] - file->entries] =
                span_equal(owned[i]->texts.owner, first->texts.owner) ? other : first;
    }
    free(owned);
    return sharers;
}

static int check_file(const struct cli *cli, const char *path, const char *queue) {
    struct policy_file file;
    int code = policy_file_read(cli, path, &file);
    if (code >= 0)
        return code;
    struct report p;
    report_begin(&p, cli);
    bool is_found = queue == NULL;
    const struct policy_entry **sharers = find_sharers(&file);
    for (size_t i = 0; i < file.count; i++) {
        const struct policy_entry *e = &file.entries[i], *sharer = sharers[i];
        if (queue != NULL && strcmp(queue, e->queue) != 0)
            continue;
        is_found = true;
        const struct doctor_queue facts = {
            .name = span_str(e->queue),
            .policy = &e->policy,
            .texts = &e->texts,
            .protocols = e->protocols,
            .target = target_of(&file, e),
            .sharer = sharer != NULL ? span_str(sharer->queue) : span_str(""),
            .sharer_owner = sharer != NULL ? sharer->texts.owner : span_str(""),
        };
        doctor_check_queue(&facts, add_finding, &p);
        doctor_check_time_zones(&facts, time_zone_is_unknown, add_finding, &p);
    }
    free(sharers);
    policy_file_release(&file);
    if (!is_found) {
        cli_error(cli, "%s: no such queue in %s", queue, path);
        code = CLI_NOT_FOUND;
    }
    return report_end(&p, code);
}

static const char *file;

static const struct option_spec options[] = {
    {.name = "file",
     .letter = 'f',
     .value = "FILE",
     .text = &file,
     .help = "check a policy file for nixie apply offline (-: standard input)"},
    {.name = "all",
     .flag = &lists_all,
     .help = "in a table, list each queue instead of one entry for a shared finding"},
    {.name = "strict",
     .flag = &is_strict,
     .help = "also exit with status 10 for advice (severity info)"},
    OPTION_END,
};

static int run_doctor(struct cli *cli, char **args) {
    return file != NULL ? check_file(cli, file, args[0]) : ask_server(cli, args[0]);
}

const struct command doctor_command = {
    .name = "doctor",
    .summary = "Diagnose problems with the server, queues and policies",
    .usage = "[QUEUE] [-f FILE] [options]",
    .help =
        "Each finding has a code, a severity, a description and a fix; docs/reference/doctor.md lists the codes.\n"
        "The exit status reflects the highest severity: 0 for none or info, 10 for warning, 11 for critical.\n"
        "Findings that are marked as advisory, such as those about a queue's current failures, never affect it.\n",
    .examples = "  nixie doctor\n"
                "  nixie doctor emails -o json\n"
                "  nixie doctor -f queues.yaml || exit\n",
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_doctor,
};
