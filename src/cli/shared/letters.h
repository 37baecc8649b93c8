/* Pages of dead letters (GET /dead), for whoever lists or exports them. One thread. */
#pragma once

#include "cli/out.h"
#include "cli/shared/subject.h"

#define LETTERS_CURSOR_MAX 1024

struct letters {
    /* what is asked for */
    const struct subject *subject;
    bool is_oldest_first;
    bool has_payload;
    bool is_exact; /* with attempts, and times in milliseconds */
    /* where it stands */
    char cursor[LETTERS_CURSOR_MAX + 1]; /* of the next page; empty: the first */
    bool is_last;                        /* there is no page after the newest */
    uint64_t looked_at, unjudged;        /* by all pages so far */
};

/* Asks for the next page of at most `limit` (1..LIMIT_BATCH) letters. -1 and the array in
 * *ret_letters, which lives as long as r->reply; else the exit code, said. */
int letters_next(struct letters *l, struct remote *r, int64_t limit,
                 const struct json **ret_letters);

/* Says that a queue is not there: CLI_NOT_FOUND; -1 when it is. For a list that is empty. */
int letters_check_queue(struct remote *r, const char *queue);

/* A member of a letter's death record, or NULL. */
const struct json *letter_death(const struct json *letter, const char *name);

/* A table cell: the queue in which a message failed, and the dead-letter queue that stores it. */
void letter_add_queue(struct out *o, const struct json *letter);
