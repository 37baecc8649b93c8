#include "sources/inspection.h"

#include "base/mem.h"
#include "engine/clock_guard.h"
#include "engine/letters.h"
#include "engine/return_time.h"
#include "engine/sources.h"
#include "sources/dialects.h"
#include "sources/stored_record.h"

#include <stdlib.h>
#include <sys/param.h>

/* Beyond this total, a destination gets only one example, without its value. */
#define EXAMPLE_BYTES_MAX ((size_t)4 * 1024 * 1024)
enum {
    READING_MS = 1000,
    OWN_RETRY_MS = 40000, /* assumed twice in a job, which stays below two minutes */
};

static void own(struct inspection *in, char *memory) {
    buf_add(&in->memory, (const void *)&memory, sizeof memory);
}

static size_t add_examples(struct inspection *in, struct engine *e, const struct send_target *t,
                           size_t *bytes) {
    size_t count = 0;
    for (size_t i = 0; i < t->example_count && (count == 0 || *bytes < EXAMPLE_BYTES_MAX); i++) {
        struct message_view m;
        struct source_record record;
        if (engine_letter_stored(e, t->examples[i].id, &m) != OK)
            continue;
        if (*bytes + m.payload.n > EXAMPLE_BYTES_MAX)
            m.payload.n = 0;
        *bytes += m.payload.n + m.envelope.n;
        own(in, stored_record_copy(&m, false, &record));
        buf_add(&in->examples, &record, sizeof record);
        count++;
    }
    return count;
}

void inspection_init(struct inspection *in, struct engine *e, const struct source_definition *d,
                     const struct send_targets *targets) {
    *in = (struct inspection){
        .destinations = mem_alloc((targets->by_name.count + 1) * sizeof *in->destinations),
        .examples.max = SIZE_MAX,
        .memory.max = SIZE_MAX,
        .is_restored = engine_clock_status(e).is_restored};
    if (d->config.dead.count == 0)
        in->blindness = "collects no dead letters";
    else if (d->config.collect_max > 0 &&
             engine_source_collected(e, span_str(d->name)) >= d->config.collect_max)
        in->blindness = "has collected its `max`";
    const int64_t death_ms = death_times_estimate_ms(&targets->death_times);
    struct span patch = targets->patch;
    own(in, spans_keep(&patch, 1));
    size_t bytes = 0;
    for (const struct send_target *t = targets->first; t != NULL; t = t->next) {
        struct span texts[] = {t->topic, t->consumer};
        own(in, spans_keep(texts, 2));
        in->destinations[in->count++] = (struct source_destination){
            .topic = texts[0],
            .consumer = texts[1],
            .is_return = t->is_return,
            .letters = t->letters,
            .example_count = add_examples(in, e, t, &bytes),
            .framework_retry_ms = t->retry_ms,
            .last_died_at = t->last_died_at,
            .has_unknown_retries = t->has_unknown_retries,
            .observe_ms = source_observe_ms(d, targets->observe_ms),
            .patch = patch,
            .death_ms = d->connector->hides_retries || t->has_unknown_retries ? death_ms : 0,
            .late_return_ms = engine_late_return_ms(e, span_str(d->name), t->topic),
            .original_partition = t->original_partition,
            .original_offset = t->original_offset,
            .findings.max = SIZE_MAX};
    }
    const struct source_record *next = (const void *)in->examples.p;
    for (size_t i = 0; next != NULL && i < in->count; next += in->destinations[i++].example_count)
        in->destinations[i].examples = next;
}

void inspection_release(struct inspection *in) {
    for (size_t i = 0; i < in->count; i++)
        buf_release(&in->destinations[i].findings);
    for (size_t i = 0; i < in->memory.n / sizeof(char *); i++)
        free(((char **)(void *)in->memory.p)[i]);
    buf_release(&in->memory);
    buf_release(&in->examples);
    free(in->destinations);
    *in = (struct inspection){0};
}

static bool lacks_retry_time(const struct source_destination *d) {
    return d->has_unknown_retries && !d->is_return &&
           d->observe_ms + d->framework_retry_ms + d->forecast.retry_ms + d->late_return_ms == 0;
}

static bool may_fail_unseen(const struct source_destination *d) {
    return lacks_retry_time(d) && !d->keeps_retry_count;
}

const char *destination_doubt(const struct source_destination *d) {
    if (d->no_way_back[0] != '\0')
        return d->no_way_back;
    return may_fail_unseen(d)
               ? "the letters show retries of unknown length, so a failure may still return; "
                 "declare their length with --observe, on the redrive or the source"
               : NULL;
}

bool inspection_run(struct inspection *in, const struct connector *connector,
                    struct source_context *context, void *writer) {
    const struct source_config *config = context->config;
    for (struct source_destination *d = in->destinations; d < in->destinations + in->count; d++) {
        buf_clear(&d->findings);
        d->blind[0] = d->no_way_back[0] = '\0';
        if (d->is_return)
            continue;
        if (in->blindness != NULL)
            source_destination_report(
                d, FINDING_BLIND, "The source %s, so a second failure in %.*s would not be seen.",
                in->blindness, (int)d->topic.n, d->topic.p);
        if (in->is_restored)
            source_destination_report(
                d, FINDING_WARNING,
                "This server was restored from a backup. Letters that were sent to %.*s after the backup will be sent again.",
                (int)d->topic.n, d->topic.p);
        source_dialect_inspect(config, d);
    }
    if (!connector->inspect(writer, in->destinations, in->count))
        return false;
    for (struct source_destination *d = in->destinations; d < in->destinations + in->count; d++)
        if (may_fail_unseen(d))
            source_destination_report(
                d, FINDING_WARNING,
                "The letters for %.*s show retries of unknown length, so they will end as unverified, and a sample holds the job. Declare the length with --observe.",
                (int)d->topic.n, d->topic.p);
    return true;
}

/* -- the time for which a failure can return (src/sources/README.md#return-time) ---------------- */

static struct return_time longer(struct return_time t, int64_t ms, const char *basis) {
    if (ms > t.ms)
        t = (struct return_time){ms, basis};
    return t;
}

/* An application that writes its own dead letters often has its own retries too. */
static bool may_have_own_retries(const struct source_definition *source,
                                 const struct source_destination *d) {
    bool is_custom = false;
    for (size_t i = 0; i < d->example_count; i++)
        is_custom |= span_equal_str(d->examples[i].origin.dialect, "custom");
    return is_custom && source->connector->is_log && d->death_ms < 0;
}

/* A guess paces no round after the sample. Without any time to go by, it also delays the job's result. */
static struct return_time guess_retries(const struct source_definition *source,
                                        const struct source_destination *d,
                                        struct wait_query query) {
    struct return_time t = {0, "a default"};
    if (may_have_own_retries(source, d) && (query.is_sample || query.is_last))
        t.ms = OWN_RETRY_MS;
    if (!query.is_sample)
        return t;
    t = longer(t, lacks_retry_time(d) ? SOURCE_UNKNOWN_RETRY_MS : d->forecast.sample_retry_ms,
               t.basis);
    return longer(t, d->death_ms, "the time that these letters took to die");
}

/* A configured period stands for retries that Nixie cannot see, so it also follows a proof. */
struct return_time destination_wait(const struct source_definition *source,
                                    const struct source_destination *d, struct wait_query query) {
    if (d->observe_ms > 0)
        return (struct return_time){d->observe_ms, d->observe_ms == source->config.observe_ms
                                                       ? "the source's setting"
                                                       : "the job's setting"};
    struct return_time t = guess_retries(source, d, query);
    t = longer(t, query.retry_ms, "the retries that the broker or the letters' history shows");
    t = longer(t, d->framework_retry_ms, "the retries that the letters' headers show");
    t.ms = query.is_proven ? return_wait_ms(t.ms) : source_observation_ms(0, t.ms);
    return t;
}

static struct return_time forecast(const struct source_definition *source,
                                   const struct source_destination *d, bool is_sample) {
    const struct wait_query query = {.is_sample = is_sample,
                                     .is_proven = !d->forecast.lacks_proof && d->blind[0] == '\0',
                                     .retry_ms = d->forecast.retry_ms};
    return longer(destination_wait(source, d, query),
                  d->late_return_ms > 0 ? return_wait_ms(d->late_return_ms) : 0, LATE_RETURN_BASIS);
}

struct return_time inspection_return_time(const struct inspection *in,
                                          const struct source_definition *source) {
    struct return_time longest = {0};
    for (size_t i = 0; i < in->count; i++) {
        const struct return_time t = forecast(source, &in->destinations[i], true);
        if (!in->destinations[i].is_return)
            longest = longer(longest, t.ms, t.basis);
    }
    return longest;
}

int64_t inspection_round_ms(const struct inspection *in, const struct source_definition *source,
                            bool is_sample) {
    int64_t longest = 0;
    for (const struct source_destination *d = in->destinations; d < in->destinations + in->count;
         d++) {
        const int64_t ms = READING_MS + d->forecast.delay_ms + forecast(source, d, is_sample).ms;
        if (!d->is_return)
            longest = MAX(longest, ms);
    }
    return longest;
}

bool finding_next(struct span *findings, enum source_finding *ret_kind, const char **ret_text) {
    if (findings->n == 0)
        return false;
    *ret_kind = findings->p[0];
    *ret_text = (const char *)findings->p + 1;
    size_t bytes = strlen(*ret_text) + 2;
    *findings = span_of(findings->p + bytes, findings->n - bytes);
    return true;
}
