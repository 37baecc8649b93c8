#include "base/json_member.h"
#include "cli/shared/letters.h"
#include "cli/try/try.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { CANDIDATES_MAX = 10000, SAMPLE_BYTES_MAX = 64 * 1024 * 1024, CAUSE_KEY_BYTES = 32 };

struct candidate {
    int64_t id;
    size_t rank; /* the number of newer letters with its cause */
    char cause[CAUSE_KEY_BYTES];
};

static struct candidate *candidates_of(const struct buf *list, size_t *ret_count) {
    *ret_count = list->n / sizeof(struct candidate);
    return (struct candidate *)(void *)list->p;
}

static void add_candidate(struct buf *list, const struct json *letter) {
    struct candidate c = {.id = reply_number(letter, "id", 0)};
    const struct span cause = reply_text(json_get(letter, "death"), "group");
    (void)snprintf(c.cause, sizeof c.cause, "%.*s", (int)cause.n, (const char *)cause.p);
    size_t i;
    const struct candidate *newer = candidates_of(list, &i);
    while (i > 0 && strcmp(newer[i - 1].cause, c.cause) != 0)
        i--;
    c.rank = i > 0 ? newer[i - 1].rank + 1 : 0;
    buf_add(list, &c, sizeof c);
}

/* Lists the newest matches, without their payloads. */
static int list_candidates(struct remote *r, const struct subject *subject, struct buf *list) {
    struct letters pages = {.subject = subject};
    while (!pages.is_last && list->n < CANDIDATES_MAX * sizeof(struct candidate)) {
        const struct json *letters;
        const int code = letters_next(&pages, r, LIMIT_BATCH, &letters);
        if (code >= 0)
            return code;
        for (size_t i = 0; i < json_count(letters); i++)
            add_candidate(list, json_at(letters, i));
    }
    subject_note_unjudged(r->cli, pages.unjudged);
    return -1;
}

/* The queue where the letter failed, on another broker or here. */
static struct span failed_in(const struct json *letter) {
    const struct span topic = reply_text(json_get(letter, "source"), "topic");
    const struct span owner = reply_text(letter, "source_queue");
    return topic.n > 0 ? topic : owner.n > 0 ? owner : reply_text(letter, "queue");
}

static void add_letter(struct try_sample *s, const struct json *letter, const char *to) {
    struct try_letter *l = &s->letters[s->count++];
    const struct span queue = to != NULL ? span_str(to) : failed_in(letter);
    (void)snprintf(l->queue_name, sizeof l->queue_name, "%.*s", (int)queue.n,
                   (const char *)queue.p);
    struct buf text = {.max = SIZE_MAX};
    json_dump_exact(letter, &text);
    l->exported = json_parse_foreign(buf_span(&text), &(struct json_error){0});
    l->detail.max = SIZE_MAX;
    if (text.n > s->letter_bytes_max)
        s->letter_bytes_max = text.n;
    buf_release(&text);
}

/* A letter that has left the queue meanwhile is skipped. */
static int read_letter(struct try_sample *s, struct remote *r, const char *queue, int64_t id,
                       const char *to) {
    char filter[32];
    (void)snprintf(filter, sizeof filter, "id:%" PRId64, id);
    struct subject one;
    struct letters pages = {.subject = &one, .has_payload = true, .is_exact = true};
    const struct json *letters = NULL;
    int code = subject_set(&one, r->cli, queue, filter);
    while (code < 0 && !pages.is_last && json_count(letters) == 0)
        code = letters_next(&pages, r, 1, &letters);
    subject_release(&one);
    if (code >= 0 || json_count(letters) == 0)
        return code;
    if (member_is_true(json_at(letters, 0), "damaged"))
        cli_error(r->cli, "dead letter %" PRId64 " is damaged on the server and is not tried", id);
    else
        add_letter(s, json_at(letters, 0), to);
    return -1;
}

/* Makes a retrying message importable as a dead letter. */
static void add_retrying(struct try_sample *s, const struct json *message, const char *to) {
    const int64_t at = reply_number(message, "updated_at_ms", 0);
    struct buf text = {.max = SIZE_MAX};
    buf_add_byte(&text, '{');
    for (size_t i = 0; i < json_count(message); i++) {
        const struct span name = json_name_at(message, i);
        if (span_equal_str(name, "status") || span_starts_with(name, "lease_") ||
            span_starts_with(name, "worker"))
            continue;
        buf_printf(&text, "\"%.*s\":", (int)name.n, (const char *)name.p);
        json_dump_exact(json_member_at(message, i), &text);
        buf_add_byte(&text, ',');
    }
    buf_printf(&text,
               "\"reason\":\"manual\",\"died_at_ms\":%" PRId64
               ",\"death\":{\"last_failed_at_ms\":%" PRId64 "}}",
               at, at);
    struct json *letter = json_parse_foreign(buf_span(&text), &(struct json_error){0});
    if (letter != NULL)
        add_letter(s, letter, to);
    json_free(letter);
    buf_release(&text);
}

static void add_retrying_filter(struct remote *r, const struct subject *subject) {
    struct buf filter = {.max = SIZE_MAX};
    buf_add_str(&filter, "group:v*");
    if (subject_has_filter(subject))
        buf_printf(&filter, " (%s)", subject_filter(subject));
    buf_add_byte(&filter, '\0');
    remote_query(r, "q", (const char *)filter.p);
    buf_release(&filter);
}

/* Takes the oldest retrying matches with that status. A live message has a group only if it has failed. */
static int read_retrying(struct try_sample *s, struct remote *r, const struct subject *subject,
                         const char *status, size_t limit, const char *to) {
    size_t bytes = 0;
    for (int64_t after = 0; after >= 0 && s->count < limit && bytes < SAMPLE_BYTES_MAX;) {
        remote_begin_queue(r, subject->queue);
        buf_printf(&r->path, "/messages?status=%s&exact=yes&limit=1", status);
        add_retrying_filter(r, subject);
        remote_query_number(r, "after", after);
        remote_run(r, "GET", 0);
        s->lacks_retrying = r->status == 422;
        const int code = s->lacks_retrying ? -1 : remote_check(r, subject->queue);
        if (code >= 0)
            return code;
        const struct json *messages = member_array(r->reply, "messages");
        const struct json *message = json_count(messages) > 0 ? json_at(messages, 0) : NULL;
        if (message != NULL && !member_is_true(message, "damaged"))
            add_retrying(s, message, to);
        bytes += r->received.n;
        after = reply_number(r->reply, "next", -1);
        s->is_partial = after >= 0;
    }
    return -1;
}

/* The token may not cover the queue, or it may be on another broker. */
static void read_queue(struct try_letter *l, struct remote *r) {
    remote_begin_queue(r, l->queue_name);
    remote_run(r, "GET", 0);
    if (remote_is_success(r)) {
        l->queue = r->reply;
        r->reply = NULL;
    }
}

static int compare_ids(const void *a, const void *b) {
    const int64_t x = reply_number(((const struct try_letter *)a)->exported, "id", 0);
    const int64_t y = reply_number(((const struct try_letter *)b)->exported, "id", 0);
    return (x > y) - (x < y);
}

int sample_read(struct try_sample *s, struct remote *r, const struct subject *subject, size_t limit,
                const char *to) {
    struct buf list = {.max = SIZE_MAX};
    int code = letters_check_queue(r, subject->queue);
    if (code < 0)
        code = list_candidates(r, subject, &list);
    size_t count, bytes = 0;
    const struct candidate *candidates = candidates_of(&list, &count);
    for (size_t rank = 0; rank < limit; rank++) {
        for (size_t i = 0; code < 0 && i < count; i++) {
            if (candidates[i].rank != rank || s->count == limit || bytes >= SAMPLE_BYTES_MAX)
                continue;
            code = read_letter(s, r, subject->queue, candidates[i].id, to);
            bytes += r->received.n;
        }
    }
    s->is_partial = s->count < count;
    if (code < 0 && count == 0)
        code = read_retrying(s, r, subject, "pending", limit, to);
    if (code < 0 && s->count == 0)
        code = read_retrying(s, r, subject, "processing", limit, to);
    buf_release(&list);
    qsort(s->letters, s->count, sizeof *s->letters, compare_ids);
    for (size_t i = 0; code < 0 && i < s->count; i++)
        read_queue(&s->letters[i], r);
    return code;
}

void sample_release(struct try_sample *s) {
    for (size_t i = 0; i < s->count; i++) {
        json_free(s->letters[i].exported);
        json_free(s->letters[i].queue);
        json_free(s->letters[i].cause);
        buf_release(&s->letters[i].detail);
    }
}
