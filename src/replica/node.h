/* One of the nodes that keep a log together. It reads what all of them send through the carrier, follows the one
 * that leads, and takes its place when it falls silent. Its clocks are given to it, and it has no thread
 * or file of its own.
 *
 * N1 It leads only after its own claim was read back and counts, with all before it handed out.
 * N2 It claims only when it has read to the end, and nothing that counts came for its election timeout, plus a random delay.
 * N3 A leader may answer for NODE_LEASE_MS after it *sent* what it read back last. A claim that counts was
 *    sent by somebody who had received that, and then waited longer: so no two answer at a time.
 * N4 What a leader sent and did not read back may count or not: whoever is deposed forgets all it has in
 *    memory and reads the log anew.
 * N5 Behind something of its own that got lost, nothing of a leader's log can count: then it leads no more.
 * N6 It claims only with a complete log, and not while another node reports a longer one. If its log is longer
 *    than the topic's, it republishes the difference before it leads.
 * N7 Evidence that the topic has lost records makes it rescan the topic from the start. A scan that meets such
 *    evidence opens a gap: the node asks the others to rescan too, and only a node whose log covers the gap may
 *    claim. The gap closes when a leader continues the log as the topic has it.
 * N8 With a hung disk it does not claim, and a leader steps down if another node's disk is clearly faster.
 * N9 It does not run beside a node below NODE_FORMAT_MIN. Whichever of the two does not lead exits.
 *
 * Loop thread, but for node_send. */
#pragma once

#include "base/rng.h"
#include "replica/carrier.h"
#include "replica/judge.h"
#include "replica/report.h"

#include <stdatomic.h>

#define NODE_BEAT_MS 500
#define NODE_LEASE_MS 1500
/* The shortest election timeout, and the default. The lease does not depend on the timeout, so nodes may differ in it (N3). */
#define NODE_PATIENCE_MS 2000
#define NODE_REPORT_MS 1000
#define NODE_AWAY_MS 5000 /* who reported nothing for so long is away */
#define NODE_RESCAN_GRACE_MS                                                                       \
    10000 /* before a rescanning node claims: a longer log may still appear */
#define NODES_MAX 16
#define NODE_FORMAT_MIN 11 /* the record format of the previous release */
#define NODE_RELEASE_MIN "0.11"

enum node_role { NODE_FOLLOWS, NODE_CLAIMS, NODE_REPUBLISHES, NODE_LEADS };

struct node_peer {
    uint64_t sender; /* of its last start; 0 = there is none */
    int64_t heard_ms;
    struct report report;
    int64_t clock_base_ms;  /* its system clock minus this node's clock_ms(); 0 = unknown */
    uint64_t read_position; /* where the log in the topic ended at its last report */
    bool is_removed;        /* from the members, since that report; known to the leader only */
};

/* Where a record stands that begins a segment. */
struct node_mark {
    uint64_t segment;
    int64_t offset;
};

struct node {
    struct carrier carrier;
    int64_t (*clock_ms)(
        void *ctx); /* goes on while the machine sleeps, and never back; any thread */
    void *clock_ctx;
    struct rng rng;
    uint64_t me;          /* random: this start */
    struct report report; /* the owner keeps it up to date */
    uint64_t local_end;   /* set by the owner: where the log on disk ended at the start */
    bool is_incomplete;   /* set by the owner: the local log lacks data that it needs to lead */
    int64_t election_timeout_ms; /* set by the owner; 0 = NODE_PATIENCE_MS */

    enum node_role role;
    struct judge judge;
    bool is_at_end, has_read; /* has_read: something of its log, or to the end */
    bool is_scanning;         /* it reads from the topic's start and has not reached the end yet */
    bool knows_log_id;        /* from the checkpoint, even if the judge has not begun */
    bool has_orphans;         /* it read records of a node before any that begins a log */
    uint64_t anchor;          /* hash of the key at offset judge.next - 1; 0 if unknown */
    bool awaits_anchor;       /* a restart first checks that this record is still there */
    uint64_t init_end;        /* as in the postmark */
    bool has_gap;             /* N7 */
    uint64_t gap_end;         /* the log was confirmed at least up to here */
    int64_t gap_closed;       /* offset at which the last gap closed */
    uint64_t joined;          /* as in the postmark */
    uint64_t duplicate;       /* the last sender that was logged for using this node's name */
    uint64_t refused;         /* the last sender that was logged for being too old (N9) */
    uint64_t foreign_records; /* skipped since the start */
    uint64_t overhead_bytes;  /* read since the newest segment began, other than log data */
    int64_t started_ms;
    int64_t grace_until_ms;
    int64_t heard_ms;           /* when the last record that counts came */
    int64_t patience_ms;        /* how long to wait for the next */
    int64_t beat_ms, report_ms; /* when the last was sent */
    int64_t answers_until_ms;
    int64_t report_lag_ms; /* 1 + the delay of its own last report; 0 = none came back yet */
    bool has_resigned;     /* its successor waits for nothing: it answers nobody */
    unsigned beats_ahead;  /* its last ones that came, and not what was sent before them */
    struct buf part;       /* of a frame that is not whole yet; from: */
    uint64_t part_position;
    enum failover_reason resignation;  /* of the current epoch's leader */
    enum failover_reason claim_reason; /* of this node's last claim */
    struct node_peer peers[NODES_MAX];
    bool has_new_peer;       /* since members_turn last ran */
    struct node_mark *marks; /* oldest first */
    size_t mark_count, mark_cap;

    /* Of the thread that sends, once it leads. */
    uint64_t out_epoch, out_chain;
    _Atomic uint64_t out_end; /* of what was sent */
    _Atomic bool has_lost;    /* something could not be sent */
};

/* What has happened, one after the other. */
enum node_event {
    NODE_NOTHING,   /* for now */
    NODE_FRAMES,    /* follows: the log goes on at `position` with whole frames */
    NODE_CONFIRMED, /* leads: what it appended before `position` counts */
    NODE_WON,       /* it leads from here on */
    NODE_DEPOSED,   /* it leads no more, or can't send any more: N4 */
    NODE_RESYNC,    /* the topic does not continue the local log: it has to restart */
    NODE_FAILED,    /* `why`: a person has to look */
};
struct node_news {
    uint64_t position;
    struct span frames; /* valid until the next call */
    const char *why;
};

/* Of a real node: the machine's clocks, `me` from a random seed, name and version. */
void node_introduce(struct node *n, const char *name, uint64_t seed);
/* Zeroed, with carrier, clocks, `me`, and what was saved, if there is anything. */
void node_start(struct node *n, uint64_t seed);
void node_release(struct node *n); /* not the carrier */

/* Begins a log that nobody has yet: what follows by node_send is its first content. In the place of
 * node_start's other callers: the judge is empty. */
void node_found(struct node *n, const uint8_t log_id[LOG_ID_BYTES], uint64_t segment_bytes,
                uint64_t position, uint64_t end);

enum node_event node_next(struct node *n, struct node_news *ret);
/* Sends what is due; returns when to be called again. */
int64_t node_turn(struct node *n);

/* True if its log is complete and its disk responds, so that it may lead (N6, N8). */
bool node_is_eligible(const struct node *n);
bool node_may_answer(const struct node *n);
/* A leader's piece of the log, sealed; by one thread, in order. The flags are PIECE_... */
void node_send(struct node *n, uint64_t position, struct span bytes, uint8_t flags);
/* It leads no more as soon as that counts, and the node of that name goes first. All it sent is confirmed. It
 * answers nobody from now on. */
void node_resign(struct node *n, const char *successor, enum failover_reason reason);
/* N8, for a leader whose disk has not responded for `wait_ms`. True if it stepped down, which is like NODE_DEPOSED. */
bool node_step_down(struct node *n, int64_t wait_ms);

/* Of who leads; NULL: nobody, or nothing was heard of it yet. */
const struct node_peer *node_leader(const struct node *n);
bool node_is_away(const struct node *n, const struct node_peer *p);
/* True if the peer is another node that is up and eligible. */
bool node_can_succeed(const struct node *n, const struct node_peer *p);
/* Segments before that one are held here no more: neither need others. */
void node_trim(struct node *n, uint64_t oldest_segment);

/* -- saved ----------------------------------------------------------------------------------- */

/* What a restart goes on from, for when the log is on disk up to `ret_position`. False: not at this moment. */
bool node_save(const struct node *n, struct buf *out, uint64_t *ret_position);
/* A checkpoint that names the log and its confirmed end, but no offsets. */
void node_save_for_rescan(const struct judge *j, uint64_t end, struct buf *out);
bool node_load(struct node *n, struct span text);
