/* nixie try (src/cli/README.md#nixie-try). sample.c reads letters from the real server, and is the only file that talks to it.
 * server.c redrives them on a temporary server, and outcome.c judges the results. Main thread only.
 *
 * A function that returns int gives -1, or the exit code after an error message. */
#pragma once

#include "cli/shared/subject.h"
#include "cli/try/supervisor.h"

#include <limits.h>

#define TRY_LETTERS_MAX LIMIT_JOBS_ACTIVE /* each has its own redrive job */
#define TRY_SERVER_NAME "the temporary server"

enum try_result {
    TRY_FIXED,
    TRY_FAILING_AS_BEFORE,
    TRY_FAILING_DIFFERENTLY,
    TRY_POSTPONED,
    TRY_UNVERIFIED, /* acknowledged, but perhaps not processed */
    TRY_NO_OUTCOME,
};
#define TRY_RESULT_COUNT 6

struct try_letter {
    struct json *exported; /* owned */
    struct json *queue;    /* owned; the real server's object of `queue_name`, or NULL */
    char queue_name[LIMIT_QUEUE_NAME + 1]; /* where the worker expects it */

    /* On the temporary server, where it keeps its id. */
    int64_t job;
    struct json *cause; /* owned; before the redrive */

    /* Set by outcome.c. */
    bool is_settled, was_delivered, is_postponed, has_copy;
    enum { TASK_UNKNOWN, TASK_SUCCEEDED, TASK_FAILED } celery_state;
    enum try_result result;
    struct buf detail;
};

struct try_sample {
    struct try_letter letters[TRY_LETTERS_MAX];
    size_t count;
    size_t letter_bytes_max; /* as JSON */
    bool is_partial;         /* more letters match */
    bool lacks_retrying;     /* the server refused the filter for retrying messages */
};

/* Takes up to `limit` matching letters, divided evenly among their causes, or else messages that are being retried. `to` overrides their
 * queues, unless it is NULL. */
int sample_read(struct try_sample *s, struct remote *r, const struct subject *subject, size_t limit,
                const char *to);
void sample_release(struct try_sample *s);

enum { TRY_ADDRESS_BYTES = 64, TRY_NAME_BYTES = 2 * LIMIT_QUEUE_NAME, TRY_SECRET_BYTES = 20 };

struct try_server {
    struct supervisor process;
    char directory[PATH_MAX];
    char http[TRY_ADDRESS_BYTES], amqp[TRY_ADDRESS_BYTES]; /* HOST:PORT */
    char secret[2 * TRY_SECRET_BYTES +
                1]; /* in hexadecimal; the token, password or key of every protocol */
    char events_queue[TRY_NAME_BYTES]; /* receives the events of Celery workers */
    struct cli cli;
    struct remote remote;
};

/* Release it in any case. */
int try_server_start(struct try_server *t, const struct cli *cli, size_t payload_bytes_max);
void try_server_release(struct try_server *t);
/* Imports the letters, and makes them ready for a worker. */
int try_server_load(struct try_server *t, struct try_sample *s);
/* Leaves the letter's current state in t->remote.reply. */
int try_server_read_letter(struct try_server *t, const struct try_letter *l);
/* Reads a letter's cause group; the caller frees it. */
int try_server_read_cause(struct try_server *t, const struct json *letter, struct json **ret);

/* True if the text contains the real server's token or one of its addresses. */
bool environment_reveals_server(const struct cli *cli, const char *text);
/* The caller frees the results with environment_free. */
char **environment_for_server(const struct try_server *t, size_t payload_bytes_max);
char **environment_for_worker(const struct cli *cli, const struct try_server *t, const char *queue);
void environment_free(char **env);

/* The messages that the worker has created. */
struct follow_ups {
    size_t count, succeeded, running, failed;
    struct buf lines; /* one for each of the first FOLLOW_UP_LINES_MAX, each ended by a NUL */
};
#define FOLLOW_UP_LINES_MAX 100

/* Counts the letters whose outcome is final. */
int outcomes_poll(struct try_server *t, struct try_sample *s, size_t *ret_settled);
/* Replaces the contents of `f`. */
int follow_ups_read(struct try_server *t, struct try_sample *s, struct follow_ups *f);
/* Sets each letter's result. */
int outcomes_judge(struct try_server *t, struct try_sample *s, const struct follow_ups *f,
                   bool has_worker_crashed);
