#include "model/triage.h"

#include <assert.h>

static int parse(struct span name, const char *const names[], int first, int count) {
    for (int i = first; i < count; i++) {
        if (span_equal_str(name, names[i]))
            return i;
    }
    return -1;
}

static const char *const group_states[GROUP_STATE_COUNT] = {
    [GROUP_OPEN] = "open", [GROUP_ACKNOWLEDGED] = "acknowledged", [GROUP_RESOLVED] = "resolved"};

const char *group_state_name(enum group_state s) {
    assert((unsigned)s < GROUP_STATE_COUNT);
    return group_states[s];
}

int group_state_parse(struct span name) {
    return parse(name, group_states, 0, GROUP_STATE_COUNT);
}

const char *job_kind_name(enum job_kind k) {
    static const char *const names[] = {[JOB_REDRIVE] = "redrive",
                                        [JOB_DISCARD] = "discard",
                                        [JOB_PURGE] = "purge",
                                        [JOB_CANCEL] = "cancel"};
    assert(k >= JOB_REDRIVE && k <= JOB_CANCEL);
    return names[k];
}

static const char *const job_states[] = {
    [JOB_SAMPLING] = "sampling", [JOB_RUNNING] = "running",     [JOB_PAUSED] = "paused",
    [JOB_STOPPED] = "stopped",   [JOB_CANCELLED] = "cancelled", [JOB_DONE] = "done",
    [JOB_WAITING] = "waiting"};

const char *job_state_name(enum job_state s) {
    assert(s >= JOB_SAMPLING && s <= JOB_WAITING);
    return job_states[s];
}

int job_state_parse(struct span name) {
    return parse(name, job_states, JOB_SAMPLING, JOB_WAITING + 1);
}

const char *job_skip_name(enum job_skip s) {
    static const char *const names[SKIP_COUNT] = {
        [SKIP_OTHER_JOB] = "other_job",     [SKIP_REDRIVE_LIMIT] = "redrive_limit",
        [SKIP_EDITED] = "edited",           [SKIP_REPLAYED] = "replayed",
        [SKIP_UNPATCHABLE] = "unpatchable", [SKIP_HOMELESS] = "homeless",
        [SKIP_TOO_LARGE] = "too_large",     [SKIP_TAKEN] = "taken",
        [SKIP_NO_ORIGIN] = "no_origin",     [SKIP_UNSENDABLE] = "unsendable",
        [SKIP_REFUSED] = "refused",         [SKIP_WITHDRAWN] = "withdrawn"};
    assert((unsigned)s < SKIP_COUNT);
    return names[s];
}

uint64_t job_skipped(const struct job_counts *c) {
    uint64_t sum = 0;
    for (int i = 0; i < SKIP_COUNT; i++)
        sum += c->skipped[i];
    return sum;
}

bool job_counts_hold(const struct job_counts *c) {
    return c->selected ==
           c->succeeded + c->died_again + c->open + c->discarded + job_skipped(c) + c->remaining;
}

static const char *const audit_actions[AUDIT_ACTION_COUNT] = {
    [0] = "",
    [AUDIT_REPLAY] = "replay",
    [AUDIT_EDIT] = "edit",
    [AUDIT_DISCARD] = "discard",
    [AUDIT_UNDISCARD] = "undiscard",
    [AUDIT_IMPORT] = "import",
    [AUDIT_GROUP] = "group",
    [AUDIT_JOB_CREATED] = "job_created",
    [AUDIT_JOB_CHANGED] = "job_changed",
    [AUDIT_JOB_DONE] = "job_done",
    [AUDIT_QUEUE_CREATED] = "queue_created",
    [AUDIT_QUEUE_CHANGED] = "queue_changed",
    [AUDIT_QUEUE_DELETED] = "queue_deleted",
    [AUDIT_QUEUE_PAUSED] = "queue_paused",
    [AUDIT_QUEUE_RESUMED] = "queue_resumed",
    [AUDIT_POLICY_CHANGED] = "policy_changed",
    [AUDIT_POLICY_DELETED] = "policy_deleted",
    [AUDIT_VHOST_CHANGED] = "vhost_changed",
    [AUDIT_CANCEL] = "cancel",
    [AUDIT_HURRY] = "hurry",
    [AUDIT_KEY_PARKED] = "key_parked",
    [AUDIT_KEY_UNPARKED] = "key_unparked",
    [AUDIT_LEADER_CHANGED] = "leader_changed",
    [AUDIT_BACKUP] = "backup",
    [AUDIT_RESTORE] = "restore",
    [AUDIT_SALVAGE] = "salvage",
    [AUDIT_TOKEN_CREATED] = "token_created",
    [AUDIT_TOKEN_REVOKED] = "token_revoked",
    [AUDIT_TOPIC_CREATED] = "topic_created",
    [AUDIT_TOPIC_DELETED] = "topic_deleted",
    [AUDIT_SUBSCRIBED] = "subscribed",
    [AUDIT_UNSUBSCRIBED] = "unsubscribed",
    [AUDIT_SOURCE] = "source",
    [AUDIT_TOPIC_CHANGED] = "topic_changed",
    [AUDIT_CLOCK] = "clock",
    [AUDIT_REPAIR] = "repair",
    [AUDIT_SCHEDULE_RUN] = "schedule_run",
    [AUDIT_NODE_REMOVED] = "node_removed",
};

const char *audit_action_name(enum audit_action a) {
    assert(a > 0 && a < AUDIT_ACTION_COUNT);
    return audit_actions[a];
}

int audit_action_parse(struct span name) {
    return parse(name, audit_actions, 1, AUDIT_ACTION_COUNT);
}

bool audit_related_next(struct span *related, struct span *ret_queue) {
    if (related->n == 0 || related->p[0] >= related->n)
        return false;
    *ret_queue = span_of(related->p + 1, related->p[0]);
    *related = span_of(ret_queue->p + ret_queue->n, related->n - 1 - ret_queue->n);
    return true;
}
