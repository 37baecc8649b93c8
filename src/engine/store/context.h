/* The definition of struct engine, which all layers above state/ share. */
#pragma once

#include "diagnosis/fingerprint/cause.h"
#include "engine/checkpoint.h"
#include "engine/state/state.h"
#include "engine/store/report_index.h"
#include "engine/upkeep.h"
#include "model/content/reader.h"

#define BREAKERS_TURNED 64 /* kept for engine_breakers_turned */

/* The members are grouped by layer, and by the module that owns them. A type of a higher layer is incomplete here. */
struct engine {
    struct engine_state st;
    struct log *log;
    struct rng rng;

    /* Scratch memory for any module. A span into it is valid until the next use. */
    struct buf message, story; /* as read from the log */
    struct buf cause;          /* of a death: its claim, or its last failure */
    struct buf detail;         /* a reported stack trace that had to be shortened */
    struct buf facts;          /* of a failure, from a message's headers */
    struct buf keys;           /* a message whose key is needed */
    struct buf provenance;     /* of a letter from a source */
    struct buf result;         /* of an audit entry */
    struct buf job_result;     /* of engine_message_result */
    struct buf scoped;         /* a name with its vhost */
    uint64_t *ids;             /* RECORD_GONE_IDS, for removals and selections */

    /* -- store/ */
    /* append.c */
    uint64_t run; /* position of the record that emit_run extends; 0 = it begins a new one */
    /* damage.c */
    struct damage_state *damage; /* NULL until damage is found */
    /* envelopes.c */
    struct buf headers;  /* of message_headers */
    struct buf onward;   /* a changed envelope */
    struct buf restored; /* changed headers or a changed payload */
    /* memory.c */
    struct memory_limit {
        uint64_t capacity_bytes, evicted, alert_bytes;
    } memory;
    /* relocate.c */
    uint64_t cleaned_bytes;
    /* report_index.c */
    struct report_work reports;
    /* shared_payloads.c */
    size_t shared_payload_bytes_min; /* the simulators lower it */
    /* space.c */
    struct space_losses space_losses;
    unsigned succeeded_percent; /* of the room, for succeeded messages */
    bool is_lossless;           /* engine_disable_losses */
    /* story.c */
    struct long_stories {
        uint64_t *ids; /* of messages */
        size_t count, cap;
    } long_stories;

    /* -- inspect/ */
    /* causes/groups.c */
    struct failure_cause chosen_cause; /* holds the texts of the last group_choice */
    struct buf title;                  /* of a new cause group */
    /* causes/group_by.c */
    struct buf grouping; /* the fingerprint of a death */
    /* causes/group_quota.c */
    uint64_t emptied_seen;       /* st.emptied_groups when no group could be forgotten */
    uint32_t emptied_seen_share; /* for this share or a larger one */
    /* causes/group_search.c */
    struct frame_cache *frame_cache;
    /* causes/regroup.c */
    struct regroup_cursor {
        uint64_t key; /* of the cause in progress, or 0 */
        struct letter_place after;
    } regroup;
    bool is_upgrading_causes; /* that pass waits for admin/cause_upgrade.c */
    /* causes/safe_titles.c */
    struct safe_title *safe_titles; /* NULL until it is needed */
    /* candidates.c */
    struct span candidate_names[TRAIL_MAX];
    /* late_failure.c */
    struct acked_letters *acked_letters;
    /* masking.c, mask_scope.c */
    struct message_reader reader; /* of engine_mask */
    struct {
        struct message_reader cause;
        struct buf envelope, filter, patch;
        uint8_t trail[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    } masked;
    /* republish.c */
    struct republish_index *republish;
    /* routing/dead_letter_route.c */
    struct routes *routed;
    struct span root_project; /* engine_set_root_project */
    /* schemas.c */
    struct decoding *decoding; /* NULL until it is needed */
    /* search/letter_search.c */
    struct buf heads; /* of a walk over letters */

    /* -- delivery/ */
    /* circuit.c: the numbers of the queues whose breakers changed state; the n-th is at n % BREAKERS_TURNED */
    uint64_t turned[BREAKERS_TURNED], turned_count;
    /* claim_index.c */
    struct claim_index *claims; /* NULL until it is needed */

    /* -- publish/ */
    /* forward.c */
    bool is_forwarding; /* the current claim is that of forward_step */
    int64_t forward_paused_until;
    /* publish.c */
    struct routes *published;
    struct buf envelope;
    struct copy *copies; /* of the current publish */
    size_t copies_cap;
    const struct queue *full_queue; /* engine_full_queue */
    /* transaction.c */
    bool is_committing; /* engine_commit has admitted the current operations */
    bool is_in_transaction;
    /* vacate.c */
    uint32_t made_way; /* engine_queue_is_free: messages removed since engine_trim */

    /* -- redrive/ */
    /* jobs/cancel.c */
    struct cancel_plan_mark {
        int64_t at;
        uint64_t fence;
        uint64_t position; /* the end of the log at the first plan with that time and fence */
    } cancel_plan;         /* the latest */
    /* sources/lanes.c */
    struct source_lanes *lanes;

    /* -- admin/ */
    /* checkpoint/load.c */
    struct checkpoint_use checkpoint;
    /* clock_guard.c */
    struct clock_guard *clock;
    /* letter_upgrade.c */
    struct letter_upgrade *upgrade;
    /* retention.c */
    bool has_retention_starts;
    /* schedules/scheduler.c */
    const struct time_zone *(*find_time_zone)(const char *name);
    /* storage/compaction.c */
    bool cleaning;
    unsigned compaction_ratio;
    uint64_t clean_end_seen;    /* log_end at the last step: the pace follows what was appended */
    uint64_t clean_backlog;     /* bytes of that pace that are not handled yet */
    uint64_t clean_frames_seen; /* frames in the log's statistics after the last step */
    uint64_t segments_left;     /* to compact before giving up, unless something else is written */
    /* storage/evacuation.c */
    struct evacuation *evacuation; /* or NULL */
    /* tick.c */
    int64_t back_at, away_ms; /* engine_came_back */
    int64_t first_tick_at;    /* workers could connect from then on */
    struct health_review {
        int64_t began_at;
        uint32_t queues_left; /* also the index of the next one */
    } health_review;          /* admin/health_review.c */
    /* topology/topology.c */
    uint64_t begun; /* the queue that engine_begin has reached */
};
