/* Decodes a record of the log and passes it to its apply function. */
#include "engine/state/state.h"

static enum err apply_message_record(struct engine_state *st, const struct log_record *r) {
    struct record_message m;
    enum err e = record_message_get(r->meta, r->data, &m);
    bool is_new = m.how != MESSAGE_CARRIED && m.how != MESSAGE_MOVED;
    if (e == OK && is_new && slot_find(st, m.id))
        e = ERR_CORRUPT;
    if (e == OK)
        apply_message(st, &m, r->position, r->bytes);
    return e;
}

static enum err apply_state_record(struct engine_state *st, const struct log_record *r) {
    struct record_state s;
    enum err e = record_state_get(r->meta, r->data, &s);
    if (e == OK)
        apply_state(st, &s, r->position, r->bytes);
    return e;
}

static enum err apply_triage_record(struct engine_state *st, const struct log_record *r) {
    struct record_group group;
    struct record_job job;
    struct record_job_letters letters;
    struct record_job_skip skip;
    struct audit_entry audit;
    uint64_t ids[RECORD_JOB_IDS];
    uint32_t number;
    enum err e = ERR_CORRUPT;
    if (r->type == RECORD_GROUP) {
        if ((e = record_group_get(r->meta, r->data, &group)) == OK)
            apply_group(st, &group, r->position, r->bytes);
    } else if (r->type == RECORD_GROUP_GONE) {
        if ((e = record_group_gone_get(r->meta, &number)) == OK)
            apply_group_gone(st, number);
    } else if (r->type == RECORD_JOB) {
        if ((e = record_job_get(r->meta, r->data, &job)) == OK)
            apply_job(st, &job, r->position, r->bytes);
    } else if (r->type == RECORD_JOB_LETTERS) {
        if ((e = record_job_letters_get(r->meta, ids, &letters)) == OK)
            apply_job_letters(st, &letters);
    } else if (r->type == RECORD_JOB_SKIP) {
        if ((e = record_job_skip_get(r->meta, &skip)) == OK)
            apply_job_skip(st, &skip);
    } else if (r->type == RECORD_JOB_GONE) {
        if ((e = record_job_gone_get(r->meta, &number)) == OK)
            apply_job_gone(st, number);
    } else if (r->type == RECORD_AUDIT) {
        if ((e = record_audit_get(r->meta, r->data, &audit)) == OK)
            apply_audit(st, &audit, r->position, r->bytes);
    } else {
        e = apply_topology_record(st, r);
    }
    return e;
}

enum err apply_record(struct engine_state *st, const struct log_record *r) {
    struct record_engine engine;
    struct record_queue queue;
    struct record_queue_gone queue_gone;
    struct record_gone gone;
    struct record_history history;
    struct record_run run;
    uint64_t ids[RECORD_GONE_IDS], number;
    enum err e;
    switch (r->type) {
    case RECORD_ENGINE:
        if ((e = record_engine_get(r->meta, &engine)) == OK)
            apply_engine(st, &engine, r->position, r->bytes);
        apply_identity(st, r->data);
        return e;
    case RECORD_QUEUE:
        if ((e = record_queue_get(r->meta, r->data, &queue)) == OK)
            apply_queue(st, &queue, r->position, r->bytes);
        return e;
    case RECORD_QUEUE_GONE:
        if ((e = record_queue_gone_get(r->meta, &queue_gone)) == OK)
            apply_queue_gone(st, &queue_gone);
        return e;
    case RECORD_MESSAGE:
        return apply_message_record(st, r);
    case RECORD_PAYLOAD:
    case RECORD_PAYLOAD_GONE:
        return apply_payload_record(st, r);
    case RECORD_STATE:
        return apply_state_record(st, r);
    case RECORD_RUN:
        if ((e = record_run_get(r->meta, &run)) == OK)
            apply_run(st, &run, r->position);
        return e;
    case RECORD_GONE:
        if ((e = record_gone_get(r->meta, ids, &gone)) == OK)
            apply_gone(st, &gone);
        return e;
    case RECORD_HISTORY:
        if ((e = record_history_get(r->meta, r->data, &history)) == OK)
            apply_history(st, &history, r->position, r->bytes);
        return e;
    case RECORD_PARKED_KEY:
        return apply_parked_key_record(st, r);
    case RECORD_KEY_STATE:
        return apply_key_state_record(st, r);
    case RECORD_TOPIC_KEY:
    case RECORD_TOPIC_KEYS_EXPIRED:
        return apply_topic_key_record(st, r);
    case RECORD_TOKEN:
    case RECORD_TOKEN_GONE:
        return apply_token_record(st, r);
    case RECORD_SOURCE:
        return apply_source_record(st, r);
    case RECORD_CLEANED:
        if ((e = record_cleaned_get(r->meta, &number)) == OK)
            apply_cleaned(st, number);
        return e;
    default:
        return apply_triage_record(st, r);
    }
}
