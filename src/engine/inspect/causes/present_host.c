#include "engine/inspect/causes/present_host.h"

#include "base/mem.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/inspect/causes/group_search.h"
#include "engine/inspect/causes/retry_views.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"

#include <stdlib.h>
#include <sys/param.h>

enum { SAMPLES_MAX = 16 }; /* of the retrying messages, and of the letters */

struct samples {
    const struct slot *slots[2 * SAMPLES_MAX];
    size_t count;
};

static void add_letters(const struct engine_state *st, const struct letter_set *set, int64_t since,
                        size_t count_max, struct samples *samples) {
    for (uint32_t i = letters_last(st, set);
         i != 0 && letter_at(st, i)->died_at >= since && samples->count < count_max;) {
        const struct letter *l = letter_at(st, i);
        samples->slots[samples->count++] = slot_at(st, l->slot);
        i = letters_below(st, set, (struct letter_place){l->died_at, l->dead_seq});
    }
}

/* The retrying messages that have failed last, and the letters that are as recent. */
static struct samples find_samples(const struct engine *e, uint64_t key) {
    const struct engine_state *st = &e->st;
    const struct retry_cause *retries = retry_cause_by_key(st, key);
    uint64_t ids[SAMPLES_MAX];
    struct samples samples = {
        .count = retries != NULL ? retrying_sample(e, retries, ids, SAMPLES_MAX) : 0};
    for (size_t i = 0; i < samples.count; i++)
        samples.slots[i] = slot_at(st, slot_find(st, ids[i]));
    const size_t count_max = samples.count + SAMPLES_MAX;
    const int64_t failed_at = samples.count > 0 ? retries->image.last_seen : 0;
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        const int64_t since = MAX(failed_at, g->image.last_seen) - HEALTH_WINDOW_MS;
        add_letters(st, &g->dead, since, count_max, &samples);
        add_letters(st, &g->moved, since, count_max, &samples);
    }
    return samples;
}

/* Valid until `storage` is read into again. */
static struct span read_host(struct engine *e, const struct slot *s,
                             struct failure_cause *storage) {
    struct record_event failure;
    group_read_cause(e, mask_cause(e, s, letter_facts(e, s, &failure)), storage);
    return storage->host;
}

/* Writes the host of more than half of the samples, if there is one. False if the first names no host, like most errors. */
static bool find_common_host(struct engine *e, const struct samples *samples, struct buf *ret) {
    struct failure_cause *storage = mem_alloc(sizeof *storage);
    struct buf hosts[2 * SAMPLES_MAX];
    size_t count = 0;
    for (; count < samples->count && (count == 0 || hosts[0].n > 0); count++) {
        buf_init(&hosts[count], SIZE_MAX);
        buf_add_span(&hosts[count], read_host(e, samples->slots[count], storage));
    }
    const bool has_hosts = count > 0 && hosts[0].n > 0;
    for (size_t i = 0; i < count; i++) {
        size_t equal = 0;
        for (size_t k = i; k < count; k++)
            equal += span_equal(buf_span(&hosts[i]), buf_span(&hosts[k]));
        if (ret->n == 0 && 2 * equal > count)
            buf_add_span(ret, buf_span(&hosts[i]));
        buf_release(&hosts[i]);
    }
    free(storage);
    return has_hosts;
}

void present_host_put(struct engine *e, uint64_t key, struct buf *title) {
    const struct samples samples = find_samples(e, key);
    struct buf host = {.max = SIZE_MAX};
    if (find_common_host(e, &samples, &host))
        title_set_host(title, buf_span(&host));
    buf_release(&host);
}
