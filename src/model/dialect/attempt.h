/* Tells whether a published message is a consumer's copy of another one: its retry, or its report of a final failure. Messages are
 * untrusted. Pure functions; any thread. */
#pragma once

#include "model/message.h"

#define ATTEMPT_LABELS_MAX 8
/* A delivery with an idempotency key in its headers also has its id in this one, so that a copy of the headers names its original. */
#define ORIGINAL_HEADER "x-nixie-original"

/* Hashes of the message id, or of a header that a retry is expected to keep. They tell messages with equal content apart. */
struct attempt_label {
    uint16_t name, value;
};

struct attempt_marks {
    uint64_t content;    /* a hash of the key and of the application's message, or of its task id */
    uint64_t ids;        /* a hash of ids that a copy may keep or replace */
    uint64_t message_id; /* its hash; 0 without one */
    uint64_t retries;    /* the sum of the headers that count attempts */
    uint64_t error;      /* a hash of the error in its headers; 0 if they have none */
    uint64_t died_in;    /* a hash of the queue of its newest x-death entry; 0 without one */
    struct attempt_label labels[ATTEMPT_LABELS_MAX];
    uint8_t label_count;
    bool has_retry_stamp; /* Symfony's or Dramatiq's, whose count is not read */
    bool is_audit;        /* NServiceBus has processed it */
    bool is_failure;      /* it has a framework's headers for an error queue */
    /* Set by the caller: */
    bool is_in_error_queue;
    bool is_retry; /* an earlier copy in its job has shown a failure */
};

/* A quick check: if it is false, the message has neither `retries` nor a stamp. */
bool attempt_may_be_retry(const struct message_new *m);
/* True if the beginning of the payload mentions retries or attempts. */
bool attempt_payload_has_counter(struct span payload);
struct attempt_marks attempt_marks_read(const struct message_new *m);
/* Only `content`, which is much faster for most messages. */
uint64_t attempt_content(const struct message_new *m);

/* What the header list of a dead letter shows about the retries before its final failure. */
struct attempt_history {
    int64_t retry_ms;         /* their total delay; 0 if it is not recorded */
    bool has_unknown_retries; /* they are counted, but their delay is not recorded */
};
struct attempt_history attempt_history_read(struct span headers);

/* Appends " --remove header.NAME" for each of the application's own retry counters. It omits those that are 0, and those that the
 * job's `patch` already changes. */
void attempt_add_counter_options(struct span headers, struct span patch, struct buf *out);
/* It follows "letters", and precedes those options. */
#define ATTEMPT_COUNTER_ADVICE                                                                     \
    "keep a retry counter, so their consumer may give up at the first failure; reset it with"
/* True if a job's patch does nothing but remove such headers. */
bool attempt_patch_resets_counters(struct span patch);

/* The destinations of a copy. */
struct copy_route {
    bool returns;               /* one leads back to the original's queue */
    bool is_direct;             /* one is that queue, without a delay */
    bool is_relayed;            /* one is a delay that ends in a relay */
    int64_t wait_ms;            /* the first delay on either way */
    bool enters_error_queue;    /* one is declared to be an error queue or a DLQ */
    bool enters_redriven_queue; /* one has stored dead letters that were resent */
    bool reaches_workers;       /* one is a work queue that has had consumers */
    bool is_awaited;            /* and has one now */
};

/* If several originals fit, the highest kind wins. */
enum copy_kind {
    COPY_UNRELATED, /* an audit record, or the next stage of a pipeline */
    COPY_PASSED_ON, /* it may be in a parking lot, or in the next stage */
    COPY_SUSPECT,   /* the same after a failure, so a parking lot is more likely */
    COPY_FAILURE,
    COPY_REPEAT, /* it returns without a sign of a new failure: a retry, or the next run of a periodic job */
    COPY_RETRY,
};

/* A consumer may drop x-death from its copy, but does not invent one. */
static inline bool attempt_may_be_copy(const struct attempt_marks *copy,
                                       const struct attempt_marks *original) {
    return copy->content == original->content &&
           (copy->died_in == 0 || copy->died_in == original->died_in);
}

/* Sets of a copy's labels, as bits by index. Labels that the other message lacks are in neither. */
struct label_match {
    unsigned equal, different;
};
struct label_match attempt_compare_labels(const struct attempt_marks *copy,
                                          const struct attempt_marks *original);

/* True if `copy` shows a failure that `original` does not. Its other marks may be left over. */
bool attempt_shows_new_failure(const struct attempt_marks *copy,
                               const struct attempt_marks *original);
/* Both have the same content. */
enum copy_kind attempt_classify(const struct attempt_marks *copy,
                                const struct attempt_marks *original, struct copy_route route);
