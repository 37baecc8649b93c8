#include "cli/shared/letters.h"

#include <string.h>

/* Something that may stand in a message to a person, and in a shell's command line. */
static bool is_cursor(struct span text) {
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] <= ' ' || text.p[i] >= 0x7f)
            return false;
    }
    return text.n > 0 && text.n <= LETTERS_CURSOR_MAX;
}

/* Takes over where the next page begins; false when the reply does not say, or says the same
 * again. */
static bool move_on(struct letters *l, const struct json *reply) {
    const struct json *next = json_get(reply, "next");
    l->is_last = next == NULL || json_is(next, JSON_NULL);
    l->looked_at += (uint64_t)reply_number(reply, "looked_at", 0);
    l->unjudged += (uint64_t)reply_number(reply, "unjudged", 0);
    if (l->is_last)
        return true;
    if (!json_is(next, JSON_STRING) || !is_cursor(json_string(next)) ||
        span_equal_str(json_string(next), l->cursor))
        return false;
    memcpy(l->cursor, json_string(next).p, json_string(next).n);
    l->cursor[json_string(next).n] = '\0';
    return true;
}

int letters_next(struct letters *l, struct remote *r, int64_t limit,
                 const struct json **ret_letters) {
    remote_begin(r);
    buf_add_str(&r->path, "/dead");
    subject_add_query(l->subject, r);
    remote_query_number(r, "limit", limit);
    if (l->is_oldest_first)
        remote_query(r, "order", "oldest");
    if (!l->has_payload)
        remote_query(r, "payload", "no");
    if (l->is_exact) {
        remote_query(r, "attempts", "yes");
        remote_query(r, "exact", "yes");
    }
    if (l->cursor[0] != '\0')
        remote_query(r, "cursor", l->cursor);
    remote_run(r, "GET", 0);
    int code = subject_check(l->subject, r, l->subject->queue);
    if (code >= 0)
        return code;
    const struct json *letters = json_get(r->reply, "letters");
    if (!json_is(letters, JSON_ARRAY) || !move_on(l, r->reply)) {
        cli_error(r->cli, "the server's list of dead letters does not advance");
        return CLI_FAILED;
    }
    *ret_letters = letters;
    return -1;
}

int letters_check_queue(struct remote *r, const char *queue) {
    remote_begin_queue(r, queue);
    return remote_call(r, "GET", queue);
}

const struct json *letter_death(const struct json *letter, const char *name) {
    return json_get(json_get(letter, "death"), name);
}

void letter_add_queue(struct out *o, const struct json *letter) {
    struct span source = reply_text(letter, "source_queue"), queue = reply_text(letter, "queue");
    out_cell_queue(o, source.n > 0 ? source : queue, queue);
}
