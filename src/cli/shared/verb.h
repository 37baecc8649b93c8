/* A verb on messages by their ids: a request for each, and each message printed is the server's own.
 * One thread. */
#pragma once

#include "cli/input.h"
#include "cli/out.h"
#include "cli/remote.h"

/* The table of a message that was settled or replayed. */
enum { VERB_COLUMN_COUNT = 6 };
extern const struct column verb_columns[VERB_COLUMN_COUNT];

struct verb {
    const char *method;
    /* Writes the body, and what stands behind "/queues/NAME/messages/ID" in the path. */
    void (*write)(struct remote *r, const struct input_id *id);
    void (*before)(struct remote *r, const char *queue,
                   uint64_t id);           /* optional; may make its own requests */
    void (*after)(const struct remote *r); /* optional; for each success */
    const struct column *columns;
    size_t column_count;

    const char *queue;
    struct out out;
    int failure; /* exit code of the first message that it could not be done to; -1: none */
};

/* Does it to the messages of the arguments QUEUE ID... Returns the exit code. */
int verb_run(struct verb *v, const struct cli *cli, char **args);

/* The same for ids from elsewhere. verb_do goes on after a message that it could not be done to; it is
 * false after a server that is gone or refuses the token. */
void verb_begin(struct verb *v, const struct cli *cli, const char *queue);
bool verb_do(struct verb *v, struct remote *r, const struct input_id *id);
int verb_end(struct verb *v);
