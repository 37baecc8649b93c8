/* The records of work on dead letters: cause groups, jobs, the audit. */
#include "log/record_codec.h"

#include <assert.h>

/* -- cause groups ---------------------------------------------------------------------------- */

static void code_versions(struct codec *c, uint8_t *count, struct group_version *versions) {
    CODE_BYTE(c, *count, GROUP_VERSIONS_STORED);
    for (unsigned i = 0; i < *count; i++) {
        code_data(c, &versions[i].name, 1);
        CODE(c, versions[i].total, 8);
    }
}

static bool has_rules(const struct record_group *g) {
    const struct group_rules *r = &g->rules;
    return r->is_muted || r->is_merge_target || r->is_retired || r->task != REGROUP_NONE ||
           r->merged_into != 0 || r->split_from != 0 || r->split_by.n > 0 ||
           r->successor_count > 0 || g->moved_in_seq != 0 || g->announce_at != 0 ||
           g->has_version_ids || g->acknowledged_ms != 0;
}

/* Each part is written if it or a later one is needed. An acknowledgement is preceded by a flag that says whether the ids apply. */
static void code_rule_additions(struct codec *c, struct record_group *g) {
    CODE(c, g->announce_at, 8);
    code_require(c, g->announce_at >= 0);
    if (!code_has_more(c, g->has_version_ids || g->acknowledged_ms != 0)) {
        code_require(c, g->announce_at > 0);
        return;
    }
    for (unsigned i = 0; i < GROUP_VERSIONS_STORED; i++)
        CODE_BYTE(c, g->version_ids[i], VERSION_NONE - 1);
    if (!code_has_more(c, g->acknowledged_ms != 0)) {
        g->has_version_ids = true;
        return;
    }
    CODE_FLAGS(c, &g->has_version_ids);
    CODE(c, g->acknowledged_ms, 8);
    code_require(c, g->acknowledged_ms > 0 &&
                        g->acknowledged_ms <= ACKNOWLEDGE_SECONDS_MAX * INT64_C(1000));
}

static void code_rules(struct codec *c, struct record_group *g) {
    struct group_rules *r = &g->rules;
    CODE_FLAGS(c, &r->is_muted, &r->is_merge_target, &r->is_retired);
    CODE_BYTE(c, r->task, REGROUP_RECOMPUTE);
    CODE(c, r->merged_into, 8);
    CODE(c, r->split_from, 8);
    code_data(c, &r->split_by, 1);
    CODE_BYTE(c, r->successor_count, GROUP_SUCCESSORS_MAX);
    for (unsigned i = 0; i < r->successor_count; i++)
        CODE(c, r->successors[i], 8);
    CODE(c, g->moved_in_seq, 8);
    if (code_has_more(c, g->announce_at != 0 || g->has_version_ids || g->acknowledged_ms != 0))
        code_rule_additions(c, g);
    code_require(c, has_rules(g));
}

void group_fields(struct codec *c, struct any_record *r) {
    struct record_group *g = &r->group;
    CODE(c, g->group, 4);
    CODE(c, g->queue, 8);
    CODE(c, g->key, 8);
    CODE_BYTE(c, g->reason, REASON_COUNT - 1);
    CODE_BYTE(c, g->is_explicit, true);
    CODE_BYTE(c, g->state, GROUP_STATE_COUNT - 1);
    CODE(c, g->state_at, 8);
    CODE(c, g->first_seen, 8);
    CODE(c, g->last_seen, 8);
    CODE(c, g->regressed_at, 8);
    CODE(c, g->quiet_ms, 8);
    CODE(c, g->total, 8);
    CODE(c, g->minute_at, 8);
    CODE(c, g->hour_at, 8);
    for (int i = 0; i < GROUP_MINUTES; i++)
        CODE(c, g->minutes[i], 4);
    for (int i = 0; i < GROUP_HOURS; i++)
        CODE(c, g->hours[i], 4);
    code_data(c, &g->title, 1);
    code_data(c, &g->error_class, 1);
    code_data(c, &g->owner, 1);
    code_data(c, &g->note, 2);
    code_versions(c, &g->version_count, g->versions);
    const bool has_signature = g->site != 0 || g->culprit.n > 0 || has_rules(g);
    if (code_has_more(c, g->source.n > 0 || has_signature)) {
        code_data(c, &g->source, 1);
        if (code_has_more(c, has_signature)) {
            CODE(c, g->site, 8);
            CODE(c, g->lines, 4);
            code_data(c, &g->pattern, 1);
            code_data(c, &g->culprit, 1);
            if (code_has_more(c, has_rules(g)))
                code_rules(c, g);
            else
                code_require(c, g->site != 0 || g->culprit.n > 0);
        } else {
            code_require(c, g->source.n > 0);
        }
    }
    code_require(c, g->group > 0);
}

uint8_t record_group_version_id(const struct record_group *r, uint8_t index) {
    return r->has_version_ids ? r->version_ids[index] : index;
}

uint8_t record_group_version_index(const struct record_group *r, uint8_t id) {
    for (uint8_t i = 0; i < r->version_count; i++)
        if (record_group_version_id(r, i) == id)
            return i;
    return VERSION_NONE;
}

struct span record_group_version_name(const struct record_group *r, uint8_t id) {
    const uint8_t i = record_group_version_index(r, id);
    return i != VERSION_NONE ? r->versions[i].name : (struct span){0};
}

size_t record_group_spans(const struct record_group *r, struct span ret[static GROUP_SPANS]) {
    ret[0] = r->title;
    ret[1] = r->error_class;
    ret[2] = r->owner;
    ret[3] = r->note;
    for (unsigned i = 0; i < r->version_count; i++)
        ret[4 + i] = r->versions[i].name;
    ret[4 + r->version_count] = r->source;
    ret[5 + r->version_count] = r->pattern;
    ret[6 + r->version_count] = r->culprit;
    ret[7 + r->version_count] = r->rules.split_by;
    return 8U + r->version_count;
}

/* -- jobs ------------------------------------------------------------------------------------ */

#define SKIPS_FIRST 5 /* that the oldest logs know; the others come at the end */

/* The texts that come before the versions' names. */
#define JOB_TEXTS 9

static void job_texts(const struct record_job *r, struct span ret[static JOB_TEXTS]) {
    ret[0] = r->queue_name;
    ret[1] = r->to_name;
    ret[2] = r->filter;
    ret[3] = r->name;
    ret[4] = r->actor;
    ret[5] = r->reason;
    ret[6] = r->patch;
    ret[7] = r->stop_reason;
    ret[8] = r->idempotency_key;
}

static bool job_needs_format_5(const struct record_job *j) {
    return j->counts.unverified > 0 || j->lacks_versions || j->is_probing || j->is_reselecting ||
           j->failed_samples > 0 || j->sent_before > 0 || j->is_adaptive;
}

static bool job_needs_format_7(const struct record_job *j) {
    return j->observe_seconds > 0 || j->sends_once;
}

static void code_job_additions(struct codec *c, struct record_job *j) {
    CODE(c, j->ages_from, 8);
    CODE(c, j->unjudged, 8);
    CODE_FLAGS(c, &j->home, &j->hold, &j->takes_plain, &j->only_in_use, &j->is_outbound,
               &j->bypass_pause, &j->without_evidence, &j->is_return);
    CODE(c, j->counts.skipped[SKIP_HOMELESS], 8);
    const bool has_format_5 = job_needs_format_5(j) || job_needs_format_7(j);
    const bool has_flags = j->when_deployed || has_format_5;
    int end = SKIP_COUNT; /* older formats do not know the last counts */
    while (!has_flags && end > SKIP_UNSENDABLE && j->counts.skipped[end - 1] == 0)
        end--;
    for (int i = SKIP_TOO_LARGE; i < SKIP_COUNT && code_has_more(c, i < end); i++)
        CODE(c, j->counts.skipped[i], 8);
    static_assert(SKIP_COUNT == 12, "a further count must be stored after these flags");
    if (code_has_more(c, has_flags))
        CODE_FLAGS(c, &j->when_deployed, &j->awaits_deployment);
    if (!code_has_more(c, (j->when_deployed && j->quiet_seconds != 0) || has_format_5))
        return;
    CODE(c, j->quiet_seconds, 2);
    if (!code_has_more(c, has_format_5)) {
        code_require(c, j->when_deployed && j->quiet_seconds != 0);
        return;
    }
    CODE(c, j->counts.unverified, 8);
    CODE_FLAGS(c, &j->lacks_versions, &j->is_probing, &j->is_reselecting, &j->is_adaptive);
    CODE(c, j->failed_samples, 1);
    CODE(c, j->sent_before, 8);
    if (!code_has_more(c, job_needs_format_7(j))) {
        code_require(c, job_needs_format_5(j));
        return;
    }
    CODE(c, j->observe_seconds, 4);
    CODE_FLAGS(c, &j->sends_once);
    code_require(c, job_needs_format_7(j));
}

void job_fields(struct codec *c, struct any_record *r) {
    struct record_job *j = &r->job;
    CODE(c, j->job, 4);
    CODE_BYTE(c, j->kind, JOB_CANCEL);
    CODE_BYTE(c, j->state, JOB_DONE);
    CODE_BYTE(c, j->selecting, true);
    CODE_BYTE(c, j->sample_passed, true);
    CODE_BYTE(c, j->force, true);
    CODE_BYTE(c, j->clear_deaths, true);
    CODE_BYTE(c, j->why, DISCARD_COUNT - 1);
    CODE(c, j->queue, 8);
    CODE(c, j->to, 8);
    CODE(c, j->fence, 8);
    CODE(c, j->rate_milli, 8);
    CODE(c, j->sample, 4);
    CODE(c, j->stop_if_ppm, 4);
    CODE(c, j->created_at, 8);
    CODE(c, j->changed_at, 8);
    CODE(c, j->ended_at, 8);
    CODE(c, j->counts.selected, 8);
    CODE(c, j->counts.succeeded, 8);
    CODE(c, j->counts.died_again, 8);
    CODE(c, j->counts.open, 8);
    CODE(c, j->counts.discarded, 8);
    CODE(c, j->counts.remaining, 8);
    for (int i = 0; i < SKIPS_FIRST; i++)
        CODE(c, j->counts.skipped[i], 8);
    CODE(c, j->sent, 8);
    CODE(c, j->redriven_before, 8);
    CODE(c, j->at_limit, 8);
    CODE(c, j->succeeded_before, 8);
    CODE(c, j->died_before, 8);
    CODE(c, j->cursor_died_at, 8);
    CODE(c, j->cursor_seq, 8);
    code_data(c, &j->queue_name, 2);
    code_data(c, &j->to_name, 2);
    code_data(c, &j->filter, 2);
    code_data(c, &j->name, 2);
    code_data(c, &j->actor, 2);
    code_data(c, &j->reason, 2);
    code_data(c, &j->patch, 2);
    code_data(c, &j->stop_reason, 2);
    code_data(c, &j->idempotency_key, 2);
    code_versions(c, &j->version_count, j->versions);
    if (code_has_more(c, true))
        code_job_additions(c, j);
    else
        j->ages_from = j->created_at;
    code_require(c, j->job > 0 && j->kind != 0 && j->state != 0);
}

size_t record_job_spans(const struct record_job *r, struct span ret[static JOB_SPANS]) {
    job_texts(r, ret);
    for (unsigned i = 0; i < r->version_count; i++)
        ret[JOB_TEXTS + i] = r->versions[i].name;
    return (size_t)JOB_TEXTS + r->version_count;
}

size_t record_job_letters_put(uint8_t meta[static RECORD_JOB_LETTERS_META_MAX],
                              const struct record_job_letters *r) {
    assert(r->count > 0 && r->count <= RECORD_JOB_IDS);
    struct out o = {meta, 0};
    put32(&o, r->job);
    put16(&o, r->count);
    for (uint32_t i = 0; i < r->count; i++)
        put64(&o, r->ids[i]);
    return o.n;
}

enum err record_job_letters_get(struct span meta, uint64_t ids[static RECORD_JOB_IDS],
                                struct record_job_letters *ret) {
    struct in in = {.left = meta};
    struct record_job_letters r = {.ids = ids};
    r.job = get32(&in);
    r.count = get16(&in);
    if (in.bad || r.job == 0 || r.count == 0 || r.count > RECORD_JOB_IDS)
        return ERR_CORRUPT;
    for (uint32_t i = 0; i < r.count; i++)
        ids[i] = get64(&in);
    *ret = r;
    return done(&in, (struct span){0});
}

void job_skip_fields(struct codec *c, struct any_record *r) {
    CODE(c, r->job_skip.job, 4);
    CODE(c, r->job_skip.id, 8);
    CODE_BYTE(c, r->job_skip.why, SKIP_COUNT - 1);
    code_require(c, r->job_skip.job > 0);
}

/* -- the audit ------------------------------------------------------------------------------- */

/* Actions above AUDIT_LEADER_CHANGED are stored as
 * that one, with their number in the count field, which none of them uses. */
static void code_action(struct codec *c, struct audit_entry *a) {
    bool is_escaped = a->action > AUDIT_LEADER_CHANGED;
    uint64_t action = is_escaped ? AUDIT_LEADER_CHANGED : a->action;
    uint64_t count = is_escaped ? a->action : a->count;
    CODE_BYTE(c, action, AUDIT_LEADER_CHANGED);
    CODE(c, count, 8);
    is_escaped = action == AUDIT_LEADER_CHANGED && count > AUDIT_LEADER_CHANGED &&
                 count < AUDIT_ACTION_COUNT;
    a->action = (enum audit_action)(is_escaped ? count : action);
    a->count = is_escaped ? 0 : count;
}

void audit_fields(struct codec *c, struct any_record *r) {
    struct audit_entry *a = &r->audit;
    CODE(c, a->number, 8);
    CODE(c, a->at, 8);
    code_action(c, a);
    CODE(c, a->target, 8);
    code_data(c, &a->queue, 2);
    code_data(c, &a->actor, 2);
    code_data(c, &a->scope, 2);
    code_data(c, &a->reason, 2);
    code_data(c, &a->result, 2);
    if (code_has_more(c, a->related.n > 0)) {
        code_data(c, &a->related, 2);
        code_require(c, a->related.n > 0);
    }
    code_require(c, a->number > 0 && a->action != 0);
}
