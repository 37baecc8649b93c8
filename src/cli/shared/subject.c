#include "cli/shared/subject.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/shell.h"
#include "cli/input.h"
#include "cli/text.h"
#include "model/filter/filter.h"

#include <stdio.h>
#include <string.h>

enum { BEFORE_MARK = 60, AFTER_MARK = 40 }; /* bytes of a filter shown around what is wrong */

/* A colon, and a word of filters before it: -error:x, header.NAME:x. */
static bool begins_with_word(const char *arg) {
    size_t n = strcspn(arg += *arg == '-', ".:");
    for (int w = 0; w < WORD_COUNT_ALL; w++) {
        if (span_equal_str(span_of(arg, n), filter_word_name((enum filter_word)w)))
            return true;
    }
    return false;
}

static bool is_queue(const struct cli *cli, const char *name) {
    struct remote *r = cli->remote;
    bool is_it = remote_finds_queue(r, name, false);
    return is_it;
}

bool subject_is_filter(const char *arg) {
    return strchr(arg, ':') != NULL || arg[0] == '(';
}

bool subject_is_term(const char *arg) {
    const char *word = arg + strspn(arg, "(-");
    return (strchr(word, ':') != NULL && begins_with_word(word)) || strcmp(arg, "OR") == 0 ||
           strcmp(arg, "(") == 0 || strcmp(arg, ")") == 0;
}

/* A name may hold a colon (queues:high), and a filter a mistake: then the server knows. */
static bool names_queue(const struct cli *cli, const char *arg) {
    return !subject_is_filter(arg) || (!begins_with_word(arg) && is_queue(cli, arg));
}

static int add_part(struct subject *s, const struct cli *cli, const char *part) {
    if (strlen(part) > FILTER_BYTES_MAX - s->filter.n)
        return cli_usage_error(cli, "the filter: longer than %d bytes", FILTER_BYTES_MAX);
    if (s->filter.n > 0)
        buf_add_byte(&s->filter, ' ');
    buf_add_str(&s->filter, part);
    return -1;
}

static void begin(struct subject *s, const char *queue) {
    *s = (struct subject){.queue = queue};
    buf_init(&s->filter, FILTER_BYTES_MAX + 2); /* a space and the NUL */
}

static int end(struct subject *s, const struct cli *cli) {
    buf_add_byte(&s->filter, '\0');
    return input_check_text(cli, "the filter", subject_filter(s), FILTER_BYTES_MAX);
}

int subject_set(struct subject *s, const struct cli *cli, const char *queue, const char *filter) {
    begin(s, queue);
    int code = add_part(s, cli, filter);
    return code < 0 ? end(s, cli) : code;
}

int subject_read(struct subject *s, const struct cli *cli, const char *queue, char **args) {
    int code = -1;
    begin(s, queue);
    if (queue == NULL && args[0] != NULL && names_queue(cli, args[0]))
        s->queue = *args++;
    if (s->queue != NULL)
        code = input_check_queue(cli, s->queue);
    for (; *args != NULL && code < 0; args++)
        code = add_part(s, cli, *args);
    return code < 0 ? end(s, cli) : code;
}

void subject_release(struct subject *s) {
    buf_release(&s->filter);
}

bool subject_has_filter(const struct subject *s) {
    return s->filter.n > 1;
}

const char *subject_filter(const struct subject *s) {
    return (const char *)s->filter.p;
}

void subject_add_query(const struct subject *s, struct remote *r) {
    if (subject_has_filter(s))
        remote_query(r, "q", subject_filter(s));
    remote_query(r, "queue", s->queue);
}

void subject_note_unjudged(const struct cli *cli, uint64_t count) {
    if (count > 0)
        cli_note(cli, "the filter could not be evaluated for %llu message%s, which may match too",
                 (unsigned long long)count, count == 1 ? "" : "s");
}

static enum verdict find_class(void *ret_name, const struct filter_term *term) {
    if (term->word == WORD_ERROR && !term->is_negated && !term->has_wildcard)
        *(struct span *)ret_name = term->pattern;
    return VERDICT_MAYBE; /* so that all terms are visited */
}

static void note_longer_class(const struct subject *s, struct remote *r, struct span name) {
    struct buf filter = {.max = SIZE_MAX};
    buf_printf(&filter, "error:*%.*s%c", (int)name.n, (const char *)name.p, '\0');
    remote_begin(r);
    buf_add_str(&r->path, "/groups?sort=count&limit=1000");
    remote_query(r, "q", (const char *)filter.p);
    remote_run(r, "GET", 0);
    const struct json *groups = member_array(r->reply, "groups");
    struct span longer = {0};
    bool is_known = false;
    for (size_t i = json_count(groups); i-- > 0;) {
        const struct json *g = json_at(groups, i);
        if (s->queue == NULL || span_equal_str(reply_text(g, "queue"), s->queue) ||
            span_equal_str(reply_text(g, "stored_in"), s->queue)) {
            longer = reply_text(g, "error_class");
            is_known |= longer.n == name.n;
        }
    }
    if (longer.n > 0 && !is_known)
        cli_note(r->cli, "error: matches the whole class; did you mean error:%.*s, or '%s'?",
                 (int)longer.n, (const char *)longer.p, (const char *)filter.p);
    buf_release(&filter);
}

void subject_suggest_class(const struct subject *s, struct remote *r) {
    struct filter *filter = filter_parse(span_str(subject_filter(s)), FILTER_LETTERS,
                                         clock_now_ms(), &(struct filter_error){0});
    struct span name = {0};
    if (filter != NULL)
        (void)filter_eval(filter, find_class, &name);
    if (name.n > 0)
        note_longer_class(s, r, name);
    filter_free(filter);
}

/* -- what was wrong -------------------------------------------------------------------------- */

/* Where a character of s begins, at or before `at`. */
static size_t character_start(struct span s, size_t at) {
    return span_cut_utf8(s, at).n;
}

/* "  ...error:Timeout colour:red" and under it "  ^^^^^^". */
static void print_marked(struct span filter, size_t at, size_t n) {
    size_t start = at > BEFORE_MARK ? character_start(filter, at - BEFORE_MARK) : 0;
    size_t end = n < filter.n - at ? at + n : filter.n;
    size_t stop =
        filter.n - end > AFTER_MARK ? character_start(filter, end + AFTER_MARK) : filter.n;
    struct buf before, marked, after;
    buf_init(&before, TEXT_BYTES_MAX);
    buf_init(&marked, TEXT_BYTES_MAX);
    buf_init(&after, TEXT_BYTES_MAX);
    if (start > 0)
        buf_add_str(&before, "…");
    text_escape(span_of(filter.p + start, at - start), TEXT_ONE_LINE, &before);
    text_escape(span_of(filter.p + at, end - at), TEXT_ONE_LINE, &marked);
    text_escape(span_of(filter.p + end, stop - end), TEXT_ONE_LINE, &after);
    if (stop < filter.n)
        buf_add_str(&after, "…");
    (void)fprintf(stderr, "  %.*s%.*s%.*s\n  %*s", (int)before.n, (const char *)before.p,
                  (int)marked.n, (const char *)marked.p, (int)after.n, (const char *)after.p,
                  (int)text_columns(buf_span(&before)), "");
    size_t marks = text_columns(buf_span(&marked));
    for (size_t i = 0; i < (marks > 0 ? marks : 1); i++)
        (void)fputc('^', stderr);
    (void)fputc('\n', stderr);
    buf_release(&before);
    buf_release(&marked);
    buf_release(&after);
}

/* The error about the filter in a problem, or NULL. */
static const struct json *filter_error_in(const struct json *problem) {
    const struct json *errors = json_get(problem, "errors");
    for (size_t i = 0; json_is(errors, JSON_ARRAY) && i < json_count(errors); i++) {
        const struct json *error = json_at(errors, i);
        if (span_equal_str(reply_text(error, "code"), "bad_filter"))
            return error;
    }
    return NULL;
}

int subject_check(const struct subject *s, const struct remote *r, const char *what) {
    const struct json *error = remote_is_success(r) ? NULL : filter_error_in(r->reply);
    struct span filter = span_str(subject_filter(s));
    if (error == NULL)
        return remote_check(r, what);
    int64_t at = reply_number(error, "position", -1), n = reply_number(error, "length", -1);
    if (at < 0 || n < 0 || (uint64_t)at > filter.n)
        return remote_check(r, what);

    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(reply_text(error, "message"), TEXT_ONE_LINE, &text);
    cli_error(r->cli, "the filter: %.*s", (int)text.n, (const char *)text.p);
    buf_release(&text);
    print_marked(filter, character_start(filter, (size_t)at), (size_t)n);
    return CLI_USAGE;
}

bool subject_note_ambiguous(const struct subject *s, struct remote *r, bool is_error) {
    if (s->queue == NULL)
        return false;
    struct json *former = r->reply;
    r->reply = NULL;
    remote_begin_queue(r, s->queue);
    buf_add_str(&r->path, "/ambiguous");
    remote_run(r, "GET", 0);
    const struct json *all = remote_is_success(r) ? json_get(r->reply, "ambiguous_letters") : NULL;
    const size_t count = json_is(all, JSON_ARRAY) ? json_count(all) : 0;
    const char *bound = reply_is_incomplete(r->reply) ? "at least " : "";
    for (size_t i = 0; i < count; i++) {
        const int64_t letters = reply_number(json_at(all, i), "count", 0);
        struct buf name = {.max = SIZE_MAX}, text = {.max = SIZE_MAX};
        text_escape(reply_text(json_at(all, i), "queue"), TEXT_ONE_LINE, &name);
        buf_printf(
            &text,
            "%s: %s%lld dead letter%s of ambiguous origin may have failed here; see nixie groups ",
            s->queue, bound, (long long)letters, letters == 1 ? "" : "s");
        shell_put_argument(&text, buf_span(&name));
        if (is_error)
            cli_error(r->cli, "%.*s", (int)text.n, (const char *)text.p);
        else
            cli_note(r->cli, "%.*s", (int)text.n, (const char *)text.p);
        buf_release(&name);
        buf_release(&text);
    }
    json_free(r->reply);
    r->reply = former;
    return count > 0;
}
