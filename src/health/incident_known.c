#include "health/incident_known.h"

#include "base/mem.h"
#include "health/incident_list.h"

#include <string.h>
#include <sys/param.h>

#define DAY_MS (INT64_C(24) * 60 * MINUTE_MS)
#define SHORT_PERIOD_MS (DAY_MS / 8)

enum {
    KNOWN_MAX = 16,
    EARLIER_DAYS = 8, /* includes the last run of a weekly batch */
    DEATHS_COUNTED_MAX = 4096,
};

static void remove_known(struct incident_state *s, uint32_t index) {
    s->known_count--;
    memmove(s->known + index, s->known + index + 1, (s->known_count - index) * sizeof *s->known);
}

/* It has the fewest recent deaths, and so is furthest from a surge. */
static uint32_t find_rarest(const struct incident_state *s) {
    uint32_t rarest = 0;
    uint64_t fewest = UINT64_MAX;
    for (uint32_t i = 0; i < s->known_count; i++) {
        const uint64_t deaths =
            death_history_recent(&s->known[i].history) + s->known[i].harm.minute_deaths;
        if (deaths < fewest) {
            fewest = deaths;
            rarest = i;
        }
    }
    return rarest;
}

/* The first deaths after a page belong to it, as they do after that of a dying incident. A page's id is the time at which it opened. */
static struct death_history begin_history(const struct incident_state *s, struct error_id error) {
    struct death_history history = {.count = SURGE_HISTORY_MINUTES};
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (!error_id_equal(incident_error(x), error))
            continue;
        const int64_t page_minutes = MAX(s->minute_end - (int64_t)x->page, 0) / MINUTE_MS;
        history.count = (uint32_t)MIN(history.count, page_minutes);
        history.peak = MAX(history.peak, x->history.peak);
    }
    return history;
}

void known_deaths_add(struct incident_state *s, const struct harm *deaths) {
    for (struct known_deaths *k = s->known; k < s->known + s->known_count; k++) {
        if (error_id_equal(k->harm.error, deaths->error)) {
            harm_add(&k->harm, deaths);
            return;
        }
    }
    if (s->known_count == KNOWN_MAX)
        remove_known(s, find_rarest(s));
    s->known = mem_grow(s->known, (s->known_count + 1) * sizeof *s->known);
    s->known[s->known_count++] =
        (struct known_deaths){.harm = *deaths, .history = begin_history(s, deaths->error)};
}

void known_deaths_end_minute(struct incident_state *s, int64_t minutes,
                             struct finish_counts counts) {
    for (uint32_t i = s->known_count; i-- > 0;) {
        struct known_deaths *k = &s->known[i];
        death_history_add(&k->history, minutes, k->harm.minute_deaths);
        k->harm.minute_deaths = 0;
        k->counts.finished += counts.finished;
        k->counts.died += counts.died;
        if (s->minute_end - k->harm.harmed_at <= (int64_t)SURGE_HISTORY_MINUTES * MINUTE_MS)
            continue;
        /* Its letters may be gone before its next burst. */
        for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
            if (x->kind == INCIDENT_UNATTENDED && error_id_equal(x->harm.error, k->harm.error))
                x->history.peak = MAX(x->history.peak, k->history.peak);
        remove_known(s, i);
    }
}

/* The stored letters tell the size of the bursts from before this history. */
bool known_deaths_take_surge(struct incident_state *s, const struct death_facts *d,
                             struct known_deaths *ret) {
    for (uint32_t i = 0; i < s->known_count; i++) {
        struct known_deaths *k = &s->known[i];
        if (!death_history_has_surge(&k->history, k->history.peak))
            continue;
        k->history.peak =
            MAX(k->history.peak, d->peak_deaths(d->ctx, k->harm.error, k->harm.first_at - 1));
        if (death_history_has_surge(&k->history, k->history.peak)) {
            *ret = *k;
            remove_known(s, i);
            return true;
        }
    }
    return false;
}

/* True if an open page has said that this error makes the queue miss its limit on deaths. */
static bool has_reported_deaths(const struct incident_state *s, struct error_id error) {
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (incident_first_kind(x) == INCIDENT_DYING && error_id_equal(incident_error(x), error))
            return true;
    return false;
}

/* The period by which an error's deaths are compared, or 0. Without a letter from before the previous period, that one may have had only
 * the first minutes of a steady bug. */
static int64_t comparable_period_ms(const struct death_facts *d, struct error_id error,
                                    int64_t now) {
    if (d->count_deaths(d->ctx, error, 0, now - 2 * DAY_MS, 1) > 0)
        return DAY_MS;
    return d->count_deaths(d->ctx, error, 0, now - 2 * SHORT_PERIOD_MS, 1) > 0 ? SHORT_PERIOD_MS
                                                                               : 0;
}

static bool has_slow_surge(const struct death_facts *d, struct error_id error, int64_t now) {
    const int64_t period_ms = comparable_period_ms(d, error, now);
    if (period_ms == 0)
        return false;
    const uint64_t recent =
        d->count_deaths(d->ctx, error, now - period_ms, now, DEATHS_COUNTED_MAX);
    const uint64_t earlier_max = recent / SURGE_FACTOR;
    bool is_surge = recent > SURGE_TOLERATED_DEATHS;
    for (int64_t until = now - period_ms; is_surge && until >= now - EARLIER_DAYS * DAY_MS;
         until -= period_ms)
        is_surge = d->count_deaths(d->ctx, error, until - period_ms, until, earlier_max + 1) <=
                   earlier_max;
    return is_surge;
}

bool known_deaths_take_slow_surge(struct incident_state *s, const struct death_facts *d,
                                  struct known_deaths *ret) {
    for (uint32_t i = 0; i < s->known_count; i++) {
        const struct known_deaths *k = &s->known[i];
        if (k->history.minutes[0] > 0 && !has_reported_deaths(s, k->harm.error) &&
            has_slow_surge(d, k->harm.error, s->minute_end)) {
            *ret = *k;
            remove_known(s, i);
            return true;
        }
    }
    return false;
}
