#include "replica/repair.h"

#include "base/logging.h"
#include "replica/files.h"
#include "replica/node.h"

#include <inttypes.h>
#include <stdio.h>

#define TAIL_NAME "aside-%08" PRIx32 ".tail"

int repair_save_damaged(const struct log_config *c, uint64_t position, uint32_t id) {
    uint64_t end;
    int e = log_tail_find_damage(c, position, &end);
    if (e < 0 || end == 0)
        return e;
    char name[FILES_NAME_BYTES];
    snprintf(name, sizeof name, TAIL_NAME, id);
    log_warn("cluster: the end of the local log is damaged (%" PRIu64 " bytes at position %" PRIu64
             "); moving it aside to %s in the data directory, and reading it from the topic again",
             end - position, position, name);
    e = files_remove_segments(c, 0); /* the spares make room for the copy */
    return e < 0 ? e : log_tail_save(c, position, end, name);
}

static int cut_tail(const struct log_config *c, uint64_t position, uint32_t id) {
    struct log_tail tail;
    int e = log_tail_find(c, position, &tail);
    if (e == 0 && tail.last_record > 0) {
        char name[FILES_NAME_BYTES];
        snprintf(name, sizeof name, TAIL_NAME, id);
        log_warn("cluster: the cluster continues without this node's last write (%" PRIu64
                 " bytes at position %" PRIu64 "); moving it aside to %s in the data directory. It "
                 "was not acknowledged unless Kafka lost data",
                 tail.end - position, position, name);
        e = log_tail_save(c, position, tail.end, name);
    }
    return e < 0 ? e : log_tail_cut(c, position);
}

static int move_aside(const struct log_config *c, uint64_t position, uint32_t id) {
    char name[FILES_NAME_BYTES];
    snprintf(name, sizeof name, "aside-%08" PRIx32, id);
    log_error("cluster: the local log differs from the topic at position %" PRIu64
              " and may hold acknowledged messages that the cluster lacks; moving it aside to %s "
              "in the data directory (see docs/operations/cluster-recovery.md)",
              position, name);
    return files_move_aside(c, name);
}

static int drop(const struct log_config *c, uint64_t position, uint64_t checkpoint_end) {
    uint64_t last = position / (uint64_t)c->segment_bytes - 1;
    log_info("cluster: removing local segments up to %" PRIu64
             ": the leader has compacted them, and the topic holds their replacement",
             last);
    return checkpoint_end < position ? files_discard(c) : files_remove_segments(c, last);
}

static int apply(const struct repair *repair, const struct log_config *c, uint32_t id,
                 const struct judge *checkpoint) {
    if (repair->kind == REPAIR_CUT_TAIL)
        return cut_tail(c, repair->position, id);
    if (repair->kind == REPAIR_MOVE_ASIDE)
        return move_aside(c, repair->position, id);
    if (repair->kind == REPAIR_DROP)
        return drop(c, repair->position, checkpoint->end);
    return files_save_for_rescan(c, checkpoint, checkpoint->end);
}

int repair_apply(const struct repair *repair, const struct log_config *c, uint32_t id) {
    if (repair->kind == REPAIR_NONE)
        return 0;
    struct node saved = {0};
    int e = files_remove_segments(c, 0); /* the spares make room for the repair */
    if (e == 0)
        e = files_load(c, &saved);
    if (e == 0)
        e = apply(repair, c, id, &saved.judge);
    node_release(&saved);
    return e;
}
