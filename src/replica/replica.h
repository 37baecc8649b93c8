/* A node with its log and its engine: what the others append is written here and applied to the engine, so that
 * it can take over at once. The owner opens the doors when it leads.
 *
 * R1 The checkpoint `replica` records how far the local log matches the topic. The log thread writes it once the log
 *    is on disk up to that position. A compacted segment stays until the checkpoint covers its replacement.
 * R2 What the leader appends is on its disk and was read back before it counts as durable (log_confirm).
 * R3 A restart keeps the tail after the checkpoint and compares it with the topic. Data that the topic lacks is
 *    republished if this node wins the election; data that the topic contradicts is moved aside.
 * R4 A segment is deleted only after the record of its compaction was read from the topic.
 * R5 A node that discards its log because the start of the topic did not fit skips that start when it loads again.
 *
 * Loop thread; the log's own thread calls the copier. */
#pragma once

#include "log/log.h"
#include "replica/node.h"
#include "replica/repair.h"

struct engine;

/* How frames from the topic are handled. */
enum replica_mode {
    REPLICA_STORES,
    REPLICA_OUTDATED, /* skipped: the topic begins after the checkpoint */
    REPLICA_FULL,     /* skipped: the disk has no room, or is hung */
};

/* See members_inherit. */
struct inherited_member {
    char name[NODE_NAME_MAX + 1];
    int64_t heard_ms; /* on the node's clock */
};

struct replica {
    struct node node; /* the owner sets its carrier, clocks, `me` and name before replica_open */
    struct engine *engine;
    struct log *log; /* NULL: nothing came yet */
    struct log_config config;
    struct log_copier copier;
    struct log_reader reader;
    uint64_t cleaned; /* number of the newest segment that the leader has cleaned */
    enum replica_mode mode;
    size_t unsynced_bytes_max;
    enum node_event last_event; /* NODE_RESYNC and NODE_FAILED are final */
    uint64_t confirmed_end;     /* the log found at the start was replicated at least up to here */
    uint64_t first_position;    /* of the first frames read since the start; 0 before that */
    uint8_t log_id[LOG_ID_BYTES]; /* of the log found at the start */
    uint64_t load_position;       /* R5: without a log, frames before this position are skipped */
    bool has_skipped;
    uint64_t stall_position; /* the checkpoint has been here, on a full disk, since: */
    int64_t stall_ms;
    int64_t warning_due_ms;
    struct repair repair;
    struct log_trouble error;
    struct inherited_member inherited[NODES_MAX];
    size_t inherited_count;
    int64_t members_due_ms;
    int64_t saved_ms;
    /* What is to be written into the file, from the loop thread to the log's and back. */
    struct buf save;
    uint64_t save_position;
    _Atomic bool has_save;
    _Atomic uint64_t saved_position; /* of the checkpoint on disk */
};

/* config: without copier, end and first segment, which are its own. The engine is new. False: `trouble` says why
 * not. */
bool replica_open(struct replica *r, const struct log_config *config, struct engine *engine,
                  uint64_t seed, struct log_trouble *trouble);
void replica_release(struct replica *r); /* not its log, engine and carrier */

struct replica_next {
    int64_t due_ms;  /* when to come again, on the node's clock */
    bool is_busy;    /* there is more to do at once */
    const char *why; /* of NODE_FAILED */
};
/* Reads and writes what there is to. NODE_NOTHING, or what the owner has to act on: NODE_WON, NODE_DEPOSED,
 * NODE_RESYNC or NODE_FAILED. When it leads, more may be durable then. */
enum node_event replica_turn(struct replica *r, struct replica_next *ret);

/* In place of replica_turn after an event that requires a restart, for as long as the log thread is hung. */
void replica_report_hang(struct replica *r);

/* Prepares the directory for a restart, as NODE_RESYNC requires; otherwise does nothing. The log thread has ended. */
bool replica_repair(struct replica *r, struct log_trouble *error);

/* The first offset of the topic that a new node needs, or INT64_MAX if unknown. For a leader. */
int64_t replica_first_needed_offset(const struct replica *r);
