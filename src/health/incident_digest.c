#include "health/incident_digest.h"

#include "base/hash.h"
#include "health/incident_list.h"

static uint64_t mix(uint64_t hash, const uint64_t *parts, size_t count) {
    return hash64(span_of(parts, count * sizeof *parts), hash) | 1;
}

/* Leaves out the members that change with each message of a large incident. */
static uint64_t digest_incident(uint64_t hash, const struct objective_incident *incident,
                                struct death_limit limit, int64_t succeeded_at) {
    const struct harm *harm = &incident->harm;
    const bool is_dying = incident->kind == INCIDENT_DYING;
    const uint64_t parts[] = {incident->id,
                              incident->page,
                              incident->is_active && incident->kind != INCIDENT_LATE,
                              incident->has_removal,
                              harm->error.title_hash,
                              incident->first_error.title_hash,
                              incident->kind,
                              (uint64_t)incident->outage_at / INCIDENT_SHARED_PAGE_MS,
                              (uint64_t)harm->harmed_at / MINUTE_MS,
                              succeeded_at >= incident->outage_at + INCIDENT_QUIET_MS,
                              succeeded_at >= harm->harmed_at,
                              succeeded_at / MINUTE_MS > harm->harmed_at / MINUTE_MS,
                              is_dying ? (uint64_t)(harm->last_at - harm->first_at) : 0,
                              limit.allowed == 0 ? harm->lost : harm->lost > 0,
                              limit.allowed == 0 ? incident->letters : 0};
    return mix(hash, parts, sizeof parts / sizeof *parts);
}

/* Deaths that the minute's successes have already made up for are not worth a record. */
static uint64_t digest_deaths(uint64_t hash, const struct incident_state *s,
                              struct death_limit limit) {
    uint64_t died = 0, errors = 0;
    for (uint32_t i = 0; i < s->pending_count; i++) {
        const struct harm *harm = &s->pending[i].harm;
        died += s->pending[i].judge_at != 0 ? harm->deaths : 0;
        errors += harm->error.title_hash + (harm->lost > 0);
    }
    const int64_t allowed = death_limit_allows(limit, s->minute_successes + died, 1);
    const uint64_t projected =
        limit.allowed > 0 ? excess_in_letters(excess_after(0, died, allowed, 0)) : died;
    /* An hourly excess only falls with time, which a restart repeats. */
    const uint64_t parts[] = {projected, errors, limit.is_hourly ? 0 : (uint64_t)s->excess,
                              limit.is_hourly ? 0 : (uint64_t)s->unreported};
    if (projected > 0 || s->excess > 0)
        return mix(hash, parts, sizeof parts / sizeof *parts);
    const uint64_t credit = excess_credit_to_store(s->unreported);
    return credit > 0 ? mix(hash, &credit, 1) : hash;
}

/* A success after a failure delays its page, so a restart must not lose the first one. That is checked once a minute. */
static uint64_t digest_triage(uint64_t hash, const struct incident_state *s) {
    for (const struct known_deaths *k = s->known; k < s->known + s->known_count; k++)
        hash = mix(hash, (uint64_t[]){k->harm.error.title_hash, (uint64_t)k->harm.last_at}, 2);
    const bool has_later_success =
        s->succeeded_at >= s->failed_at && s->minute_end - MINUTE_MS > s->failed_at;
    const uint64_t parts[] = {(uint64_t)s->triage_from, (uint64_t)s->failed_at / MINUTE_MS,
                              has_later_success};
    return s->triage_from != 0 || s->failed_at != 0 ? mix(hash, parts, sizeof parts / sizeof *parts)
                                                    : hash;
}

uint64_t incidents_digest(const struct incident_state *s, const struct objectives *o) {
    const struct death_limit limit = death_limit_of(o, s->lacks_successes);
    uint64_t hash = digest_triage(digest_deaths(0, s, limit), s);
    for (uint32_t i = 0; i < s->open_count; i++)
        hash = digest_incident(hash, &s->open[i], limit, s->succeeded_at);
    /* A job's own counts tell what has become of its further letters. */
    for (const struct resent_letters *r = s->resent; r < s->resent + s->resent_count; r++)
        hash = mix(hash, (uint64_t[]){r->job, r->first_id, r->job == 0 ? r->count : 0}, 3);
    for (const struct awaited_run *run = s->awaited; run < s->awaited + s->awaited_count; run++)
        hash = mix(hash, (uint64_t[]){run->schedule, (uint64_t)run->due_at}, 2);
    const uint64_t silent_minute = (uint64_t)(s->silent_from + MINUTE_MS - 1) / MINUTE_MS;
    return s->silent_from != 0 ? mix(hash, &silent_minute, 1) : hash;
}
