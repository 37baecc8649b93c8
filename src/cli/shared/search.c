#include "cli/shared/search.h"

#include "cli/shared/letters.h"
#include "cli/shared/queue_walk.h"

#include <string.h>

enum { PAGE = 100 };

/* In life-cycle order, so that a message that advances during the search is still found. Dead letters
 * follow these, in one pass over all queues. */
static const enum state queue_states[] = {STATE_PARKED, STATE_PENDING, STATE_PROCESSING,
                                          STATE_SUCCEEDED, STATE_DISCARDED};

bool search_is_dead(const struct json *message) {
    struct span status = reply_text(message, "status");
    return span_equal_str(status, "dead") ||
           (span_equal_str(status, "pending") && json_is(json_get(message, "death"), JSON_OBJECT));
}

static void visit_page(struct search *s, const struct json *reply, const struct json *messages,
                       bool wants_dead) {
    s->scanned += (uint64_t)reply_number(reply, "looked_at", 0);
    s->unjudged += (uint64_t)reply_number(reply, "unjudged", 0);
    for (size_t i = 0; json_is(messages, JSON_ARRAY) && i < json_count(messages); i++) {
        if (s->is_stopped || search_is_dead(json_at(messages, i)) != wants_dead)
            continue;
        ticker_clear(&s->ticker);
        s->is_stopped = !s->visit(s->ctx, json_at(messages, i));
    }
    ticker_count(&s->ticker, s->scanned);
}

static int search_state(struct search *s, struct remote *r, const char *queue, enum state state) {
    for (int64_t after = 0; !s->is_stopped;) {
        remote_begin_queue(r, queue);
        buf_add_str(&r->path, "/messages");
        remote_query(r, "q", subject_has_filter(s->subject) ? subject_filter(s->subject) : NULL);
        remote_query(r, "status", state_name(state));
        remote_query_number(r, "limit", PAGE);
        remote_query_number(r, "after", after);
        remote_run(r, "GET", 0);
        if (!remote_is_success(r))
            ticker_clear(&s->ticker);
        int code = subject_check(s->subject, r, NULL);
        if (code >= 0)
            return code;
        visit_page(s, r->reply, json_get(r->reply, "messages"), false);
        int64_t next = reply_number(r->reply, "next", 0);
        if (next == 0)
            break;
        if (next == after && reply_number(r->reply, "looked_at", 0) == 0) {
            cli_error(r->cli, "the server's list of messages does not advance");
            return CLI_FAILED;
        }
        after = next;
    }
    return -1;
}

static int search_queue(struct search *s, struct remote *r, const char *queue, unsigned states) {
    int code = -1;
    s->queues++;
    for (size_t i = 0; code < 0 && i < sizeof queue_states / sizeof queue_states[0]; i++) {
        if ((states & s->states & SEARCH_STATE(queue_states[i])) != 0)
            code = search_state(s, r, queue, queue_states[i]);
    }
    return code;
}

/* Appends the states that are worth searching as one byte, then the name and a NUL. */
static bool plan_queue(void *plan, const struct json *queue) {
    const struct json *counts = json_get(queue, "counts");
    const int64_t live = reply_number(counts, "pending", 0) + reply_number(counts, "parked", 0) +
                         reply_number(counts, "processing", 0) -
                         reply_number(queue, "moved_letters", 0);
    unsigned states = live > 0 ? SEARCH_ALL_STATES : 0;
    if (reply_number(counts, "succeeded", 0) + reply_number(counts, "not_returned", 0) > 0)
        states |= SEARCH_STATE(STATE_SUCCEEDED);
    if (reply_number(counts, "discarded", 0) > 0)
        states |= SEARCH_STATE(STATE_DISCARDED);
    buf_add_byte(plan, (uint8_t)states);
    buf_add_span(plan, reply_text(queue, "queue"));
    buf_add_byte(plan, '\0');
    return true;
}

static int search_all_queues(struct search *s, struct remote *r) {
    struct buf plan;
    buf_init(&plan, SIZE_MAX);
    int code = queue_walk_brief(r, plan_queue, &plan);
    for (size_t at = 0; code < 0 && at < plan.n;) {
        const char *name = (const char *)plan.p + at + 1;
        code = search_queue(s, r, name, plan.p[at]);
        at += strlen(name) + 2;
    }
    buf_release(&plan);
    return code;
}

static int search_dead_letters(struct search *s, struct remote *r) {
    struct letters l = {.subject = s->subject, .has_payload = true};
    while (!l.is_last && !s->is_stopped) {
        const struct json *letters;
        int code = letters_next(&l, r, PAGE, &letters);
        if (code >= 0)
            return code;
        visit_page(s, r->reply, letters, true);
    }
    return -1;
}

int search_run(struct search *s, struct remote *r) {
    ticker_init(&s->ticker, r->cli, "scanned", 0);
    int code = s->subject->queue != NULL ? search_queue(s, r, s->subject->queue, SEARCH_ALL_STATES)
                                         : search_all_queues(s, r);
    if (code < 0 && (s->states & SEARCH_STATE(STATE_DEAD)) != 0)
        code = search_dead_letters(s, r);
    ticker_clear(&s->ticker);
    return code;
}
