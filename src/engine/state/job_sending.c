#include "engine/state/job_sending.h"

#include "base/mem.h"

#include <stdlib.h>

void cohort_remove(struct cohort **link) {
    struct cohort *c = *link;
    *link = c->older;
    buf_release(&c->members);
    buf_release(&c->sent_ids);
    free(c->reason);
    free(c->doubt);
    free(c);
}

void job_sending_drop_cohorts(struct job_sending *s) {
    while (s->cohorts)
        cohort_remove(&s->cohorts);
}

void job_sending_drop_deferred(struct job_sending *s) {
    for (size_t i = 0; i < s->deferred_count; i++) {
        free(s->deferred[i].texts);
        buf_release(&s->deferred[i].ids);
    }
    free(s->deferred);
    s->deferred = NULL;
    s->deferred_count = s->admitted = 0;
}

void duplicates_release(struct duplicates *d) {
    hash_table_release(&d->by_hash);
    arena_release(&d->entries);
}

void job_sending_release(struct job_sending *s) {
    job_sending_drop_deferred(s);
    job_sending_drop_cohorts(s);
    for (size_t i = 0; i < s->destination_count; i++)
        buf_release(&s->destinations[i].ids);
    free(s->destinations);
    duplicates_release(&s->duplicates);
    free(s->sample_obstacle);
    free(s->waiting_for);
    free(s->suspected_failure);
    free(s->missing_proof);
    buf_release(&s->closings);
    buf_release(&s->late_retries);
    buf_release(&s->taken_from);
    free(s->refusal);
}

void text_replace(char **text, struct span value) {
    char *copy = mem_alloc(value.n + 1);
    if (value.n > 0)
        memcpy(copy, value.p, value.n);
    free(*text);
    *text = copy;
}
