#include "engine/redrive/jobs/ambiguity.h"

#include "engine/inspect/handlers.h"
#include "engine/publish/parked_origin.h"
#include "engine/redrive/jobs/duplicates.h"
#include "engine/redrive/unwrap.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"

#define KEYS_MAX 300000 /* a letter takes up to two */

static void read_failure(const struct engine *e, const struct slot *s,
                         const struct record_message *m, struct republished *ret) {
    struct record_message readable = *m;
    if (m->payload.p == NULL) /* a large payload is compared by its size */
        readable.payload = span_of(&m->payload.n, sizeof m->payload.n);
    error_queue_read(queue_at(&e->st, s->queue), &readable, ret);
}

bool ambiguity_is_guess(struct engine *e, const struct slot *s, const struct record_job *job,
                        const struct filter *filter) {
    uint64_t ids[FILTER_TERMS_MAX];
    if (job->to == 0 || job->force || !letter_was_parked(e, s) ||
        (filter != NULL && filter_ids(filter, ids, FILTER_TERMS_MAX) != FILTER_ANY_IDS))
        return false;
    struct record_message m;
    read_message_but(e, s, DEADLINE_PAYLOAD_MAX, &e->message, &m);
    const struct candidates candidates = candidates_read(m.trail);
    if (candidates.count < 2 || !candidates_contain(&candidates, job->to))
        return false;
    /* Each handler has its own causes, unless a user's rule has formed them. */
    if (filter == NULL || !filter_has(filter, WORD_GROUP) ||
        group_at(&e->st, slot_letter(&e->st, s)->group)->image.is_explicit)
        return true;
    struct republished r;
    read_failure(e, s, &m, &r);
    const bool names_handler = r.handler.n > 0;
    republished_release(&r);
    return !names_handler;
}

void ambiguity_add_skipped(struct engine *e, struct ambiguity *a, const struct slot *s) {
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    const struct candidates candidates = candidates_read(m.trail);
    if (candidates.count < 2)
        return;
    a->skipped++;
    for (size_t i = 0; i < candidates.count; i++)
        candidates_add(&a->others, candidates.queues[i]);
}

/* Equal letters of one subscriber are different messages. Its handler identifies it, or else the letter's origin. */
static struct failure_key read_key(const struct engine *e, const struct slot *s,
                                   const struct record_message *m, bool is_ambiguous) {
    struct republished r;
    read_failure(e, s, m, &r);
    const struct attempt_marks marks = error_queue_marks(&r);
    struct span subscriber = r.handler;
    if (subscriber.n == 0)
        subscriber = is_ambiguous ? span_of(&m->id, sizeof m->id) : slot_source(&e->st, s);
    struct failure_key key = {.content = marks.content + marks.message_id};
    key.variant = hash64(subscriber, key.content);
    republished_release(&r);
    return key;
}

/* True if another subscriber's letter has the same message. */
static bool add_key(struct ambiguity *a, struct failure_key key) {
    const bool is_repeat = duplicates_contain(&a->seen, key);
    a->sent_twice += is_repeat;
    if (a->seen.by_hash.count < KEYS_MAX)
        duplicates_add(&a->seen, key);
    return is_repeat;
}

void ambiguity_add(struct engine *e, struct ambiguity *a, const struct slot *s,
                   const struct queue *to) {
    if (!letter_was_parked(e, s))
        return;
    struct record_message m;
    read_message_but(e, s, LIMIT_PAYLOAD_AT_ONCE, &e->message, &m);
    struct candidates all = candidates_read(m.trail);
    const bool is_ambiguous = all.count > 0;
    a->letters += all.count > (candidates_contain(&all, to->number) ? 1U : 0U);
    const struct span source = slot_source(&e->st, s);
    const struct queue *owner = source.n > 0 ? queue_by_name(&e->st, source) : NULL;
    if (owner != NULL)
        candidates_add(&all, owner->number);
    for (size_t i = 0; i < all.count; i++)
        if (all.queues[i] != to->number)
            candidates_add(&a->others, all.queues[i]);
    (void)add_key(a, read_key(e, s, &m, is_ambiguous));
}

/* A cause group's letters are read only while they name a handler. */
uint64_t ambiguity_add_collected(struct engine *e, struct ambiguity *a, const struct slot *s,
                                 struct span destination, bool is_chosen) {
    bool *lacks_handler = &a->lacks_handler[slot_letter(&e->st, s)->group % (2 * LIMIT_GROUPS)];
    if (*lacks_handler)
        return 0;
    const uint64_t destination_hash = hash64(destination, 0); /* the read may overwrite the name */
    struct record_message m;
    read_message_but(e, s, DEADLINE_PAYLOAD_MAX, &e->message, &m);
    const uint64_t handler = collected_handler_hash(e, s, &m);
    *lacks_handler = handler == 0;
    if (handler == 0)
        return 0;
    if (a->first_handler == 0)
        a->first_handler = handler;
    struct failure_key key = read_key(e, s, &m, false);
    key.content += destination_hash;
    key.variant = hash64(span_of(&handler, sizeof handler), key.content);
    a->mixes_handlers |= add_key(a, key) || (is_chosen && handler != a->first_handler);
    return handler;
}

struct job_ambiguity ambiguity_view(const struct engine *e, struct ambiguity *a) {
    return (struct job_ambiguity){.letters = a->letters,
                                  .skipped = a->skipped,
                                  .mixes_handlers = a->mixes_handlers,
                                  .sent_twice = a->sent_twice,
                                  .others = a->names,
                                  .other_count = candidates_names(e, &a->others, a->names)};
}
