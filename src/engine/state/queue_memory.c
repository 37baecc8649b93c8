#include "engine/state/queue_memory.h"

#include "engine/state/state.h"
#include "protection/breaker.h"
#include "protection/protection.h"

/* Estimates for the parts whose types are private to other modules. tests/api/app/test_queue_memory.py compares the sum with the
 * process's memory. */
enum {
    TABLES_BYTES = 256, /* its entries in indexes, and the allocator's headers */
    DECLARATION_BYTES = 320,
    TALLY_BYTES = 256,
    WEBHOOK_BYTES = 3072,
    DOCUMENT_BYTES = 576, /* of parsed JSON, besides PARSED_FACTOR times its text */
    PARSED_FACTOR = 3,
};

static size_t settings_bytes(const struct queue *q) {
    const struct policy_texts *texts = &q->effective.texts;
    return q->image_bytes + PARSED_FACTOR * (texts->rules.n + texts->extensions.n) +
           (q->extensions != NULL ? DOCUMENT_BYTES : 0) +
           (queue_is_declared(q) ? DECLARATION_BYTES : 0) +
           (q->effective.is_push ? WEBHOOK_BYTES : 0);
}

static void set_charge(struct queue *q, struct queue_memory m) {
    q->memory_total->bytes += m.bytes - q->memory.bytes;
    q->memory_total->evidence_bytes += m.evidence_bytes - q->memory.evidence_bytes;
    q->memory = m;
}

void queue_memory_update(struct queue *q) {
    if (q->memory_total == NULL)
        return;
    struct queue_memory m = {.bytes = sizeof *q + TABLES_BYTES + settings_bytes(q)};
    m.bytes += q->objective_state.incidents.open_count * sizeof(struct objective_incident) +
               q->objective_state.incidents.pending_count * sizeof(struct pending_deaths);
    if (q->claimers != NULL)
        m.bytes += CLAIMERS * sizeof *q->claimers;
    const struct guard *g = q->guard;
    if (g != NULL) {
        m.bytes += sizeof *g + TALLY_BYTES + (g->breaker != NULL ? sizeof *g->breaker : 0);
        m.evidence_bytes = g->protection != NULL ? protection_bytes(g->protection) : 0;
    }
    set_charge(q, m);
}

void queue_memory_remove(struct queue *q) {
    set_charge(q, (struct queue_memory){0});
    q->memory_total = NULL;
}
