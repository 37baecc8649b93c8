/* Recognizes records: one that is read twice, one that has several letters, and the second death of a sent letter.
 * Identities share the table of the topics' idempotency keys, which expire and outlive their messages. */
#pragma once

#include "engine/lanes.h"
#include "engine/sources.h"
#include "engine/store/context.h"

/* Call for each letter of a round, in order, before its identities are used. It only loads the processor's cache. */
void identities_prefetch(const struct engine *e, const struct queue *q,
                         const struct send_round *round, size_t index);

/* Each _append takes topic_key_bytes() of the open frame. */
bool identity_is_known(const struct engine *e, const struct queue *q,
                       const struct source_item *item);
/* The same, unless its letter has been discarded or removed since. */
bool identity_has_letter(const struct engine *e, const struct queue *q,
                         const struct source_item *item);
void identity_append(struct engine *e, int64_t now, const struct queue *q,
                     const struct source_item *item, uint64_t id);
/* An imported letter brings no positions with it, so its record is recognized when a source reads it. */
bool identity_is_imported(const struct engine *e, const struct queue *q,
                          const struct source_item *item);
void identity_append_imported(struct engine *e, int64_t now, const struct queue *q,
                              const struct record_message *m);

/* The next two may read related letters. Their results are void if log_prefetch_misses has grown. */
/* The same for all letters of one record that go to this topic. All zero if unknown. */
struct hash128 record_identity(struct engine *e, const struct slot *s, const struct message_view *m,
                               struct span topic, bool is_log);
/* True if the send of another letter with that identity also serves the unsent letter `id`. */
bool record_was_sent(struct engine *e, uint64_t id, struct hash128 record, bool is_log);

#define SENT_IDENTITIES 3 /* keys that identities_append_sent writes at most */
void identities_append_sent(struct engine *e, int64_t now, const struct slot *s,
                            const struct round_letter *sent);

/* A letter that is put back loses what only the broker can write. If it is collected again without a topic, its kept
 * copy has the origin. The result is empty, or valid until e->provenance changes. */
void identity_append_returned(struct engine *e, int64_t now, const struct slot *s,
                              struct span sent_id);
struct span identity_lost_origin(struct engine *e, const struct queue *q,
                                 const struct source_item *item);

/* How a collected letter is related to those that were sent. */
struct lineage {
    const struct slot *letter; /* it is this letter's second death; or NULL */
    bool is_by_content;        /* another letter with the same content would do as well */
    bool is_repeat; /* that letter is a duplicate that has already died of this failure */
    /* For a new letter: */
    uint64_t parent_id;
    const struct slot
        *same_record; /* the parent, if this is a failure of its unchanged record; or NULL */
    const struct slot *kept_copy; /* it is the late return of this letter; or NULL */
    uint16_t redrive_count;
    /* A sent letter that it may stem from, because it has that letter's content, or its mark and topic; or NULL. */
    const struct slot *suspect;
    bool may_be_later_stage; /* the new letter has failed in an unrelated topic */
};
struct lineage identity_trace(struct engine *e, const struct queue *q, int64_t now,
                              const struct source_intake *in, const struct source_item *item);
/* A send is suspected at most once. A suspected letter does not count as proven. */
void identity_append_suspected(struct engine *e, int64_t now, const struct slot *s);
bool identity_is_suspected(const struct engine *e, const struct slot *s);
