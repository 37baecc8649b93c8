/* Kept copies. A letter that was sent to a broker and did not return stays for the policy's `keep_sent_seconds`, counted
 * from the end of its observation. It is STATE_SUCCEEDED in SET_SENT, where no limit on succeeded messages applies.
 * A recall makes it a dead letter again, with its cause, error and redrive count. Loop thread. */
#pragma once

#include "base/bytes.h"

struct act;
struct engine;
struct message_view;

struct recall {
    uint32_t job;        /* only the letters that this job took last; 0 = any but a return */
    const uint64_t *ids; /* only these, which must be distinct; NULL = any */
    size_t id_count;
    bool is_dry_run; /* only counts */
    /* Progress; zero at first. */
    uint64_t recalled;
    bool is_done;
    uint64_t cursor;
};
/* Recalls some of the queue's kept copies, with one audit entry; call it until `is_done`. The queue needs no source.
 * Ids of anything else are ignored. ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_recall_some(struct engine *e, int64_t now, struct span queue, const struct act *act,
                            struct recall *r) MUST_CHECK;

/* The queue's letters that a broker has confirmed: `sent` and `not_returned`, in order of arrival. */
struct sent_walk {
    uint64_t cursor; /* zero at first; stays valid across requests and restarts */
    bool is_done;
};
/* Returns how many ids it found, in a bounded step. That may be none although the walk is not done. */
size_t engine_sent_some(const struct engine *e, struct span queue, struct sent_walk *w,
                        uint64_t *ret_ids, size_t count_max);
/* Changes the view of such a letter into that of the dead letter it was, for an export. False for any other message. */
bool engine_sent_view_as_dead(struct engine *e, struct message_view *m);
