/* Finding a message by the uid that its producer chose (model/uid.h), and reading its result. Loop thread. */
#pragma once

#include "model/message.h"
#include "model/uid.h"

struct engine;

struct uid_match {
    uint64_t id;
    struct span stored_in; /* a queue's name */
    bool is_owned;         /* the queue that was asked stores it, or owns it as a dead letter */
    /* STATE_SUCCEEDED, STATE_DEAD, STATE_DISCARDED, or STATE_PENDING while it is unfinished. A letter stays dead in a dead-letter queue,
     * also after a consumer has acknowledged it there. */
    enum state outcome;
    bool is_waiting; /* it is unfinished, and not in flight */
};

/* These bound the work of one cancellation. */
#define UID_UNFINISHED_MAX 100
#define UID_SCANNED_MAX 100000

struct uid_matches {
    struct uid_match items[UID_UNFINISHED_MAX];
    size_t count;
};

/* The queue's newest stored message with this uid, from memory. ERR_NO_QUEUE, ERR_NO_MESSAGE. */
enum err engine_uid_find(const struct engine *e, struct span queue, struct span uid,
                         struct uid_match *ret) MUST_CHECK;

/* All of the queue's unfinished messages with this uid, oldest first. The queue must exist. False if a limit above is exceeded. */
bool engine_uid_find_unfinished(const struct engine *e, struct span queue, struct span uid,
                                struct uid_matches *ret) MUST_CHECK;

/* The queue must exist. */
void engine_uid_watch(struct engine *e, struct span queue, struct span uid,
                      struct uid_watch *watch);
void engine_uid_unwatch(struct engine *e, struct uid_watch *watch);

/* Sets the view's result, which is valid until the next call. Call it before engine_mask. Needs PREFETCH_HISTORY. */
void engine_message_result(struct engine *e, struct message_view *m);
