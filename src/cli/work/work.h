/* Inside `nixie work`: a fixed number of tasks (task.c: a message, its child process, its
 * pipes) and two requests at a time to the server (talk.c: results and renewals out, messages in),
 * turned by one poll loop (work.c). Private to this folder. One thread; nothing in it blocks.
 *
 *     FREE --message--> RUNNING --child ended--> DONE --result taken by the server--> FREE
 *
 * With --retry-now a task whose child failed stays RUNNING, for the server: between two runs it has
 * no child, and again_at_ms is set.
 *
 * W1 A task that is not FREE holds a message that was claimed by us; there are never more than
 *    there are tasks, whatever the server sends.
 * W2 Free tasks promised to a claim that is under way are counted in `reserved`: two claims never
 *    compete for one task.
 * W3 A result stays in its task until the server answers for it; only an answer frees the task (or
 *    giving up at the very end).
 * W4 Signals go to a child's process group only while the child itself is not reaped, so the
 *    number cannot be somebody else's.
 * W5 A task whose lease is known to be lost sends no result: the message is somebody else's.
 * W6 Being stopped is no failure of a message: whoever stops us may stop the children as well
 *    (systemd sends its signal to every process of a service), before us or after us; and we may
 *    be killed while they run, so the server is told beforehand.
 * W7 A claim without a reply from Nixie is *lost*. Its tasks stay reserved, and its talk makes no
 *    other claim until it has reclaimed the messages. */
#pragma once

#include "cli/error_output.h"
#include "cli/remote.h"

#include <signal.h>
#include <sys/types.h>

enum {
    WORK_TASKS_MAX = 256,
    WORK_LEASE_DEFAULT_S = 60,
    WORK_GRACE_MS = 5000, /* between SIGTERM and SIGKILL */
    WORK_DEADLINE_GRACE_MS =
        1000,             /* the same at the queue's time limit, where the lease is about to end */
    WORK_DRAIN_MS = 2000, /* for our stderr to take a child's last words */
    WORK_TOLD_MS = 250,   /* for a signal that ended a child to reach us, too */
    WORK_LONG_LEASES = 3, /* a run that takes longer is told */
    WORK_TAIL_BYTES = 8192,  /* of standard error kept as detail */
    WORK_ITEMS_MAX = 64,     /* in one request: with full details it stays far below LIMIT_BODY */
    WORK_POLL_S = 10,        /* below the timeouts of common proxies */
    WORK_OVERDUE_MS = 10000, /* beyond its wait, until the reply to a claim is overdue */
    WORK_RECLAIM_MS = 2000,  /* that a stop waits for a lost claim */
    WORK_CHECK_ROUNDS = 3,   /* until a proxy's refusals are attributed to the body */
    WORK_BACKOFF_FIRST_MS = 200,
    WORK_BACKOFF_MAX_MS = 5000,
    WORK_SPAWN_HOLD_MS = 5000, /* no claims after a child could not be started */
    WORK_ITEM_HOLD_MS = 1000,  /* after the server could not take one item */
    WORK_LEASE_TOKEN_BYTES_MAX = 255,
    WORK_PROCESS_ID_DIGITS = 32,
    WORK_RETRY_NOW_MAX = 100,
    WORK_RETRY_NOW_DELAY_MAX_MS = 3600 * 1000,
};

enum task_state { TASK_FREE, TASK_RUNNING, TASK_DONE };
enum task_outcome {
    OUTCOME_SUCCEED,
    OUTCOME_FAIL,
    OUTCOME_FAIL_PERMANENT,
    OUTCOME_RELEASE,
    OUTCOME_UNSTARTED, /* a release of a message whose command never ran */
    OUTCOME_LOST
};

struct task {
    enum task_state state;

    /* the message */
    uint64_t id;
    char lease[WORK_LEASE_TOKEN_BYTES_MAX + 1];
    struct buf payload;
    size_t payload_written;
    int64_t retry_count;    /* when it was claimed */
    struct buf environment; /* "NAME=value" strings, each ended by a NUL */
    size_t environment_count;

    /* the child; descriptors are -1 when closed */
    pid_t pid;
    int pidfd, stdin_fd, stderr_fd;
    struct error_output output;

    /* monotonic, TIME_NEVER when not set */
    int64_t renew_at_ms;                /* the lease */
    int64_t limit_at_ms;                /* --kill-after, or the deadline */
    int64_t deadline_ms, max_attempt_s; /* the queue's time limit, for all runs together */
    int64_t kill_at_ms;                 /* SIGKILL, after SIGTERM */
    int64_t drain_until_ms;             /* the child has ended; its stderr may still flow */
    int64_t told_until_ms;              /* it ended by a signal to stop: ours may be on its way */
    int64_t long_at_ms;                 /* it is told that the run takes long */
    int64_t started_ms;
    int64_t again_at_ms; /* between two runs: the next one */
    int64_t runs_left;   /* after the present one */
    bool is_timed_out, is_past_deadline, is_abandoned, is_lost;

    /* the result, in TASK_DONE */
    enum task_outcome outcome;
    char error_class[64];
    struct buf error;              /* UTF-8 */
    bool was_sent;                 /* a request with it got no answer */
    bool omits_texts, omits_class; /* because a proxy refuses them */
};

/* Under way, or idle. */
struct talk {
    struct remote remote;
    bool is_busy;
    int64_t sent_ms;
    unsigned claim_count; /* how many messages it asks for; 0: it does not claim */
    unsigned reserved; /* its part of work.reserved; a claim is lost if this outlasts its request */
    char claim_id[WORK_PROCESS_ID_DIGITS + 24];
    int64_t overdue_at_ms; /* while it is busy; TIME_NEVER without a claim */
    unsigned item_count;
    bool tells_stop; /* its renewals say that we are being stopped */
    struct {
        struct task *task;
        bool is_renewal;
    } items[WORK_ITEMS_MAX];
};

struct work {
    const struct cli *cli;

    /* what was asked for */
    const char *queue, *worker, *worker_version;
    char **command;
    int64_t task_count, lease_s, kill_after_s, grace_s, retry_now, retry_now_delay_ms;
    bool is_once, is_until_empty;

    char process_id[WORK_PROCESS_ID_DIGITS + 1]; /* random; sent as Nixie-Process */
    struct task *tasks;
    int64_t next_task; /* where the next settling begins */
    struct talk poll, settle;
    struct remote presence;
    int64_t presence_at_ms; /* of its next attempt; TIME_NEVER while it is open */
    struct remote probe;
    struct talk *probed; /* the overdue request for which `probe` is under way, or NULL */
    CURLM *multi;
    int signal_fd;
    sigset_t signals_before; /* the mask children get */

    unsigned reserved; /* free tasks promised to claims under way */
    uint64_t claims;   /* so far; numbers their ids */
    uint64_t taken;    /* messages that came */
    bool is_empty;     /* the last claim found nothing, and no result was taken since */
    bool is_waiting;   /* until it is empty: the next claim waits a moment, for the queue's rate */
    unsigned stops;    /* signals to stop, so far; the end of the grace time is one */
    int64_t grace_until_ms, reclaim_until_ms;
    int failure;            /* an exit code: no more claims; 0: none */
    bool has_reached_nixie; /* from then on, an error of another server is an outage */
    bool is_unreachable;
    bool is_stop_unknown;              /* the server is too old to be told of it */
    int64_t backoff_ms, hold_until_ms; /* nothing is sent before */
    int64_t claim_hold_until_ms;       /* nothing is claimed before */
    bool is_stderr_blocked;            /* ours: then nothing is read from the children's */

    /* src/engine/delivery/README.md#refused-outcomes */
    unsigned refusals;   /* of `settle` by a proxy, in a row */
    unsigned checks_due; /* empty requests that Nixie must answer before the items are repeated */
    unsigned items_max;  /* halved when a proxy refuses a body, and doubled after each reply */

    uint64_t succeeded, failed, dead, released, lost;
};

/* "nixie: work: ..." on stderr; dropped rather than waited for when nobody reads it. */
void work_say(const struct work *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same, not when quiet. */
void work_note(const struct work *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

static inline bool work_is_stopping(const struct work *w) {
    return w->stops > 0 || w->failure != 0;
}

/* -- tasks ----------------------------------------------------------------------------------- */

void task_init(struct task *task);
void task_release(struct task *task);

/* Takes a message from a claim's reply: RUNNING, or DONE when its child could not be started or we
 * are stopping. False, and still FREE, when it is not a message. */
bool task_start(struct work *w, struct task *task, const struct json *message, int64_t now_ms);

/* Does what can be done without waiting: feeds the child, reads its stderr, sees to its limits,
 * notices its end (then DONE). */
void task_turn(struct work *w, struct task *task, int64_t now_ms);

/* Asks the child to end (SIGTERM, later SIGKILL). */
void task_terminate(struct task *task, int64_t now_ms);
void task_kill(struct task *task);

void task_free(struct task *task); /* to FREE */

/* -- requests ------------------------------------------------------------------------------- */

void work_talk_init(struct work *w);
void work_talk_release(struct work *w);
/* Starts what is due. */
void work_talk_start(struct work *w, int64_t now_ms);
/* Moves bytes, and acts on the replies that came. */
void work_talk_turn(struct work *w);
/* Ends a claim that only waits. It is then lost (W7). */
void work_talk_cancel_poll(struct work *w);

/* Probes the server for a claim whose reply is overdue, if there is one. */
void work_probe_start(struct work *w, int64_t now_ms);
/* When work_probe_start is due, or TIME_NEVER. */
int64_t work_probe_due_ms(const struct work *w);
/* Returns the overdue request if it can be given up without losing its messages, else NULL. */
struct talk *work_probe_complete(struct work *w, CURLcode result, int64_t now_ms);
void work_probe_cancel(struct work *w);

/* True if the completed request was refused by Nixie itself, and not by a proxy. */
bool work_is_nixie_error(const struct remote *r);

/* Opens the presence connection if that is due, and moves it to the current node. */
void work_presence_keep(struct work *w, int64_t now_ms);
/* Closes it, and schedules the next attempt. */
void work_presence_close(struct work *w, int64_t now_ms);
