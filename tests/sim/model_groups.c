/* The cause groups of dead letters, as the model has them. */
#include "sim/model_int.h"

#include "base/limits.h"
#include "diagnosis/fingerprint/cause.h"

#include <assert.h>

/* Letters that name it: dead, on their way again, or discarded. */
static uint64_t members(const struct model *m, size_t group) {
    uint64_t n = 0;
    for (size_t i = 0; i < m->message_count; i++)
        n +=
            m->messages[i].group && m->groups[m->messages[i].group - 1].key == m->groups[group].key;
    return n;
}

size_t model_primary(const struct model *m, uint64_t key) {
    size_t oldest = m->group_count;
    for (size_t i = 0; i < m->group_count; i++) {
        const struct model_group *g = &m->groups[i];
        if (!g->exists || g->key != key)
            continue;
        if (g->failed_in == g->queue)
            return i;
        if (oldest == m->group_count || g->serial < m->groups[oldest].serial)
            oldest = i;
    }
    return oldest;
}

static bool cause_lost_letter(const struct run *r, uint64_t key) {
    for (size_t i = 0; r->tick && i < r->m->group_count; i++)
        if (r->tick->group_left[i] && r->m->groups[i].key == key)
            return true;
    return false;
}

static struct failure_facts facts_of(const struct model_death *d) {
    struct failure_facts f = {.queue = model_queue_name(d->owner), .reason = d->reason};
    if (d->has_error) {
        f.fingerprint = span_cut_utf8(model_fingerprint(d->error_tag), LIMIT_FINGERPRINT);
        f.error_class = error_class_kept(d->error_tag);
        f.error = error_kept(d->error_tag);
        f.detail = detail_kept(d->error_tag);
    }
    return f;
}

static uint64_t key_with_reason(struct failure_facts facts, enum reason reason) {
    struct failure_cause cause;
    facts.reason = reason;
    cause_read(&facts, &cause);
    return cause.key;
}

/* An error has one cause for all limits. The engine says which limit a new one is named after, because it may have expected another. */
static uint64_t key_of(struct run *r, const struct model_death *d) {
    const struct failure_facts facts = facts_of(d);
    const enum reason reasons[] = {d->reason, REASON_MAX_RETRIES, REASON_DELIVERY_LIMIT,
                                   REASON_LEASE_EXPIRED};
    uint64_t keys[4] = {key_with_reason(facts, d->reason)}, chosen = 0;
    if (!d->has_error ||
        (d->reason != reasons[1] && d->reason != reasons[2] && d->reason != reasons[3]))
        return keys[0];
    for (size_t i = 0; i < 4; i++) {
        keys[i] = key_with_reason(facts, reasons[i]);
        if (model_primary(r->m, keys[i]) < r->m->group_count)
            return keys[i];
    }
    for (size_t i = 0; i < 4 && r->look && !chosen; i++)
        chosen = look_has_group(r->look, d->queue, keys[i]) ? keys[i] : 0;
    return remember(r, chosen ? chosen : keys[0]);
}

static size_t group_find(const struct model *m, int queue, uint64_t key) {
    size_t i = 0;
    while (i < m->group_count &&
           (!m->groups[i].exists || m->groups[i].key != key || m->groups[i].queue != queue))
        i++;
    return i;
}

static size_t group_make(struct run *r, const struct model_death *d, uint64_t key) {
    struct model *m = r->m;
    size_t i = 0;
    while (i < m->group_count && m->groups[i].exists)
        i++;
    assert(i < MODEL_GROUPS);
    if (i == m->group_count)
        m->group_count++;
    m->groups[i] = (struct model_group){.exists = true,
                                        .queue = d->queue,
                                        .failed_in = d->owner,
                                        .serial = m->next_group++,
                                        .key = key,
                                        .reason = d->reason,
                                        .has_error = d->has_error,
                                        .error_tag = d->error_tag,
                                        .state_at = r->op->now};
    if (r->tick)
        r->tick->group_left[i] = false; /* of the one that had this place */
    return i;
}

/* Another letter comes to a group that was done with: it is open again. When letters left it in the
 * same tick, the engine says whether the last one went before. Within a day of its last death or its acknowledgement, it also matters who
 * has removed that letter, which only the engine knows, and only until a restart. */
static void reopen(struct run *r, size_t group) {
    struct model_group *g = &r->m->groups[group];
    int64_t now = r->op->now;
    bool is_resolved = g->state == GROUP_RESOLVED, is_empty = members(r->m, group) == 0;
    const bool is_acknowledged = g->state == GROUP_ACKNOWLEDGED;
    const bool is_recent =
        now - g->last_seen < 86400000 || (is_acknowledged && now - g->state_at < 86400000);
    if (is_acknowledged &&
        remember(r, r->look && !look_is_acknowledged(r->look, g->queue, g->key))) {
        g->state = GROUP_OPEN;
        g->state_at = now;
    }
    if (!is_resolved && is_empty && (is_recent || cause_lost_letter(r, g->key)))
        is_empty = remember(r, r->look && look_regressed_at(r->look, g->queue, g->key) == now);
    if ((!is_resolved && !is_empty) || g->total == 0)
        return; /* nothing had died there: it holds what was taken back while it waited */
    g->state = GROUP_OPEN;
    g->state_at = g->regressed_at = now;
    g->quiet_ms = now > g->last_seen ? now - g->last_seen : 0;
}

/* Counts one more in a window of `size` buckets that end with the newest. */
static void count_in(struct model_bucket *buckets, size_t *count, size_t size, int64_t number) {
    int64_t newest = number;
    for (size_t i = 0; i < *count; i++)
        if (buckets[i].number > newest)
            newest = buckets[i].number;
    if (number <= newest - (int64_t)size)
        return;
    size_t kept = 0;
    bool is_new = true;
    for (size_t i = 0; i < *count; i++) {
        struct model_bucket b = buckets[i];
        if (b.number <= newest - (int64_t)size)
            continue;
        is_new = is_new && b.number != number;
        b.deaths += b.number == number;
        buckets[kept++] = b;
    }
    if (is_new)
        buckets[kept++] = (struct model_bucket){number, 1};
    *count = kept;
}

static void count_version(struct model_group *g, uint8_t version, unsigned deaths) {
    size_t i = 0;
    while (i < g->version_count && g->versions[i] != version)
        i++;
    if (i == g->version_count)
        g->versions[g->version_count++] = version;
    g->version_total[i] += deaths;
}

/* One that moves on is counted, and leaves its group as it was. */
void group_join(struct run *r, const struct model_death *d) {
    struct model *m = r->m;
    struct failure_facts facts = facts_of(d);
    uint64_t key = d->kept_group ? m->groups[d->kept_group - 1].key : key_of(r, d);
    size_t i = group_find(m, d->queue, key);
    if (i == m->group_count) {
        i = group_make(r, d, key);
        m->groups[i].is_explicit = facts.fingerprint.n > 0;
        if (d->kept_group) { /* a later failure in a dead-letter queue does not change the cause */
            m->groups[i].has_error = m->groups[d->kept_group - 1].has_error;
            m->groups[i].error_tag = m->groups[d->kept_group - 1].error_tag;
        }
    } else if (d->reopens) {
        reopen(r, i);
    }
    struct model_group *g = &m->groups[i];
    model_find(m, d->id)->group = d->stays ? i + 1 : 0;
    g->total++;
    if (d->died_at > g->last_seen)
        g->last_seen = d->died_at;
    if (!g->first_seen || d->died_at < g->first_seen)
        g->first_seen = d->died_at;
    if (d->version)
        count_version(g, d->version, 1);
    count_in(g->minutes, &g->minute_count, MODEL_MINUTES, d->died_at / 60000);
    count_in(g->hours, &g->hour_count, MODEL_HOURS, d->died_at / 3600000);
}

void join_taken_back(struct run *r, struct model_message *x) {
    const struct model_death d = {.queue = x->queue,
                                  .owner = model_owner_of(x),
                                  .reason = REASON_MANUAL,
                                  .has_error = x->has_error,
                                  .error_tag = x->error_tag};
    const struct failure_facts facts = facts_of(&d);
    uint64_t key = key_of(r, &d);
    size_t i = group_find(r->m, x->queue, key);
    if (i == r->m->group_count) {
        i = group_make(r, &d, key);
        r->m->groups[i].is_explicit = facts.fingerprint.n > 0;
        r->m->groups[i].first_seen = r->m->groups[i].last_seen = r->op->now;
    }
    x->group = i + 1;
    x->death_version = x->has_error ? x->error_version : 0;
    if (x->death_version)
        count_version(&r->m->groups[i], x->death_version, 0);
}
