/* Which records of the shared partition count. Every node reads all of them in their order and asks the same
 * judge, so all come to the same log and the same leader, whatever was late, doubled or lost on its way there.
 * Pure: records in, verdict out.
 *
 * J1 What counts follows from the records before it alone, the leader's own ones included.
 * J2 DATA counts when it is the leader's and goes on where the log ends, with the same log before it.
 * J3 CLAIM counts when it is for the next epoch and its sender had read everything that counts. Half a frame
 *    of the leader before is void from then on.
 * J4 After RESIGN nobody leads until the next CLAIM counts.
 * J5 A record of another log, or at an offset that was read before, changes nothing and has its own verdict.
 * J6 So does a record that shows that the partition has lost records: its sender leads without a claim, or the
 *    leader has read up to the same offset and found different data. */
#pragma once

#include "replica/postmark.h"

struct judge {
    bool
        is_begun; /* false: the next record that can begin a log does, with all that follows here */
    uint8_t log_id[LOG_ID_BYTES];
    uint64_t segment_bytes;
    uint64_t epoch, leader;      /* leader: its `sender`; 0 = nobody */
    uint64_t end, chain;         /* of what counts */
    uint64_t whole, whole_chain; /* the same up to the end of the last whole frame */
    int64_t last;                /* offset of the last record that counts */
    int64_t next;                /* the lowest offset that can come */
};

enum record_verdict {
    VERDICT_COUNTS,
    VERDICT_VOID,
    VERDICT_FOREIGN, /* of another log */
    VERDICT_BACK,    /* an offset that was read before */
    VERDICT_LACKS,   /* J6 */
};

/* An empty one is all zeros. */
enum record_verdict judge_record(struct judge *j, int64_t offset, const struct postmark *e,
                                 struct span value);

/* The sum over a log that goes on with `value`. */
uint64_t chain_add(uint64_t chain, struct span value);
/* Where the log goes on behind a piece of n bytes. */
uint64_t piece_end(uint64_t position, size_t n, uint8_t flags, uint64_t segment_bytes);
