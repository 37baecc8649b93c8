/* Makes one diagnosis, and writes it as the reply of GET /groups/{key}/differences. */
#include "service/diagnosis/cache.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "diagnosis/fingerprint/cause.h"
#include "engine/comparison.h"
#include "engine/letters.h"
#include "service/service.h"

#include <ctype.h>
#include <sys/param.h>

static void add_worker(void *differences, struct worker_successes successes) {
    differences_add_worker(differences, successes);
}

void diagnosis_begin(struct diagnosis *d, struct service *s, uint64_t key, struct span permitted) {
    const struct success_tally *tally = &s->workers.successes;
    const int64_t now = service_now(s);
    *d = (struct diagnosis){
        .comparison = comparison_new(s->engine, now, key, permitted, success_tally_start(tally)),
        .differences = differences_new(),
        .began_at = now};
    int64_t from, to;
    struct group_view g;
    if (comparison_worker_period(d->comparison, &from, &to) &&
        engine_group(s->engine, now, key, &g) == OK)
        success_tally_each(tally, g.source, from, to, add_worker, d->differences);
}

void diagnosis_begin_recent(struct diagnosis *d, struct service *s, uint64_t key,
                            struct span permitted) {
    *d = (struct diagnosis){.differences = differences_new()};
    d->comparison = comparison_new_recent(s->engine, key, permitted, &d->recent_since);
}

void diagnosis_rank(struct diagnosis *d) {
    comparison_parse(d->comparison, d->differences);
    d->result_count = differences_rank(d->differences, &d->results);
}

void diagnosis_release(struct diagnosis *d) {
    comparison_free(d->comparison);
    differences_free(d->differences);
}

static bool compares_successes(const struct diagnosis *d) {
    const enum baseline baseline = differences_baseline(d->differences);
    return baseline == BASELINE_SUCCEEDED || baseline == BASELINE_NEIGHBORS;
}

static void put_true(struct json_writer *w, const char *name) {
    json_name(w, name);
    json_put_bool(w, true);
}

static void put_share(struct json_writer *w, const char *name, uint64_t matching,
                      uint64_t compared) {
    json_name(w, name);
    json_begin(w, '{');
    member_put_number(w, "matching", matching);
    member_put_number(w, "compared", compared);
    json_end(w, '}');
}

static void put_difference(struct json_writer *w, const struct difference *d, bool has_others) {
    json_begin(w, '{');
    member_put_text(w, "field", d->field);
    member_put_text(w, "kind", span_str(difference_kind_name(d->kind)));
    json_name(w, "value");
    json_put_raw(w, d->value.n > 0 ? d->value : span_str("null"));
    member_put_text(w, "description", d->description);
    json_name(w, "filter");
    if (d->filter.n > 0)
        json_put_string(w, d->filter);
    else
        json_put_null(w);
    put_share(w, "letters", d->matching[SAMPLE_LETTERS], d->compared[SAMPLE_LETTERS]);
    if (has_others)
        put_share(w, "succeeded", 0, 0);
    put_share(w, has_others ? "others" : "succeeded", d->matching[SAMPLE_SUCCESSES],
              d->compared[SAMPLE_SUCCESSES]);
    if (d->among.n > 0)
        member_put_text(w, "among", d->among);
    if (d->is_named)
        put_true(w, "named");
    if (d->is_correlated)
        put_true(w, "correlated");
    json_end(w, '}');
}

static void write_report(const struct diagnosis *k, struct buf *out) {
    static const char *const names[] = {[BASELINE_NEIGHBORS] = "neighbors",
                                        [BASELINE_OTHER_CAUSES] = "other_causes",
                                        [BASELINE_EARLIER] = "earlier",
                                        [BASELINE_NONE] = "none"};
    const enum baseline baseline = differences_baseline(k->differences);
    const bool has_successes = compares_successes(k);
    const size_t compared = differences_sample_size(k->differences, SAMPLE_SUCCESSES);
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    member_put_number(&w, "letters", differences_sample_size(k->differences, SAMPLE_LETTERS));
    member_put_number(&w, "succeeded", has_successes ? compared : 0);
    if (!has_successes)
        member_put_number(&w, "others", compared);
    if (baseline != BASELINE_SUCCEEDED)
        member_put_text(&w, "baseline", span_str(names[baseline]));
    if (k->recent_since != 0) {
        char time[TIME_TEXT_SIZE];
        time_format(k->recent_since, time);
        member_put_text(&w, "recent_since", span_str(time));
    }
    if (k->neighbors_error != NULL)
        member_put_text(&w, "neighbors_error", span_str(k->neighbors_error));
    json_name(&w, "differences");
    if (!has_successes) { /* programs divide by the successes of a difference */
        json_put_raw(&w, span_str("[]"));
        json_name(&w, "hints");
    }
    json_begin(&w, '[');
    for (size_t i = 0; i < k->result_count; i++)
        put_difference(&w, &k->results[i],
                       baseline == BASELINE_OTHER_CAUSES || baseline == BASELINE_EARLIER);
    json_end(&w, ']');
    json_end(&w, '}');
}

/* A trigger leaves the server in alerts, so it hides the values that a title hides. */
static void add_public_text(struct span text, struct buf *out) {
    const struct failure_cause sentence = {.message = text};
    struct buf title = {.max = SIZE_MAX};
    cause_title(&sentence, false, &title);
    buf_add_span(out, buf_span(&title));
    buf_release(&title);
}

/* A path can contain a value too, as the key of a map. As a whole, "payload.args.0.currency" would pass for an ID. */
static void add_public_field(struct span field, struct buf *out) {
    size_t digits = 0, plain = 0;
    for (; plain < field.n && digits <= 4; plain++) {
        const uint8_t c = field.p[plain];
        digits += isdigit(c) != 0;
        if (!isalnum(c) && c != '.' && c != '_' && c != '-' && c != '*')
            break;
    }
    if (plain == field.n && digits <= 4 && field.n <= FINGERPRINT_TITLE_MAX)
        buf_add_span(out, field);
    else
        add_public_text(field, out);
}

static void write_trigger(const struct difference *first, struct buf *out) {
    add_public_field(first->field, out);
    buf_add_byte(out, ' ');
    add_public_text(first->description, out);
    const struct span among = first->among;
    const uint8_t *space = among.n > 0 ? memchr(among.p, ' ', among.n) : NULL;
    if (space == NULL)
        return;
    const size_t n = (size_t)(space - among.p);
    buf_add_str(out, " where ");
    add_public_field(span_of(among.p, n), out);
    buf_add_byte(out, ' ');
    add_public_text(span_of(space, among.n - n), out);
}

static void add_redacted(const struct redacted_statement *statement, struct buf *out) {
    add_public_field(statement->field, out);
    buf_add_byte(out, ' ');
    add_public_text(statement->description, out);
}

static void write_redacted_trigger(const struct difference *first, struct buf *out) {
    add_redacted(&first->redacted, out);
    if (first->among.n == 0)
        return;
    buf_add_str(out, " where ");
    add_redacted(&first->redacted_among, out);
}

static void store(const struct diagnosis *d, struct service *s, uint64_t size, struct span report) {
    struct buf trigger = {.max = SIZE_MAX}, redacted = {.max = SIZE_MAX};
    if (d->result_count > 0) {
        write_trigger(&d->results[0], &trigger);
        write_redacted_trigger(&d->results[0], &redacted);
    }
    const struct stored_diagnosis stored = {.computed_at = d->began_at,
                                            .size = size,
                                            .trigger = buf_span(&trigger),
                                            .redacted_trigger = buf_span(&redacted),
                                            .report = report};
    diagnosis_cache_put(diagnoses_cache(s->diagnoses), comparison_basis(d->comparison), &stored);
    buf_release(&trigger);
    buf_release(&redacted);
}

void diagnosis_finish(const struct diagnosis *d, struct service *s, struct buf *reply) {
    if (differences_baseline(d->differences) == BASELINE_EARLIER) {
        write_report(d, reply);
        return;
    }
    const uint64_t size = !compares_successes(d)
                              ? 0
                              : MIN(differences_sample_size(d->differences, SAMPLE_LETTERS),
                                    differences_sample_size(d->differences, SAMPLE_SUCCESSES));
    const struct stored_diagnosis *stored = diagnosis_cache_get(
        diagnoses_cache(s->diagnoses), s->engine, comparison_basis(d->comparison)->cause);
    if (stored != NULL && 2 * size < stored->size) {
        char time[TIME_TEXT_SIZE];
        time_format(stored->computed_at, time);
        buf_add_span(reply, stored->report);
        json_reopen(reply);
        buf_printf(reply, ",\"computed_at\":\"%s\"}", time);
        return;
    }
    const size_t start = reply->n;
    write_report(d, reply);
    /* The largest size stays the measure, so that a shrinking sample cannot replace the result step by step. */
    if (size > 0)
        store(d, s, MAX(size, stored != NULL ? stored->size : 0),
              span_of(reply->p + start, reply->n - start));
}
