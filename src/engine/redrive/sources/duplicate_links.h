/* A duplicate is a letter that is not sent, because another letter of its record was. It is linked to that letter, and takes its outcome
 * (outbound.c). Letters of different consumers share a send but no outcome, so each consumer has its own sent letter here.
 * The links are keys in the table of identities.h, so they survive a restart. */
#pragma once

#include "engine/store/context.h"

/* Further duplicates of one letter learn of its outcome only when their timers fire, and not of a late return. */
#define DUPLICATES_LISTED_MAX 32
#define DUPLICATE_LINK_KEYS 2

/* Links the unsent duplicate `s`, in DUPLICATE_LINK_KEYS keys of the open frame. `record` is its record_identity. False if it is its
 * consumer's first letter, which is observed by itself. */
bool duplicate_append_link(struct engine *e, int64_t now, const struct slot *s,
                           struct hash128 record);
/* For a letter that was confirmed, and has not died since. False unless it is a linked duplicate. *ret_sent is NULL if that letter is gone. */
bool duplicate_find_sent(const struct engine *e, const struct slot *s,
                         const struct slot **ret_sent);

struct duplicate_list {
    const struct slot *slots[DUPLICATES_LISTED_MAX];
    size_t count;
};
/* The duplicates of an observed letter or a kept copy that are themselves observed or kept. */
struct duplicate_list duplicates_of(const struct engine *e, const struct slot *sent);

/* A consumer that wrote several letters for a record may do so again. A duplicate that has died with its sent letter therefore stands
 * for one further return of that record. Both take one key. */
void duplicate_append_death(struct engine *e, int64_t now, const struct slot *s,
                            const struct slot *sent);
void duplicate_append_return(struct engine *e, int64_t now, const struct slot *s);
bool duplicate_awaits_return(const struct engine *e, const struct slot *s, const struct slot *sent);

/* A letter that is sent by its ID still names its last job, whose counts say nothing about this send. One key records that. */
void replay_append_link(struct engine *e, int64_t now, const struct slot *s);
/* For a kept copy that names a job. */
bool was_replayed(const struct engine *e, const struct slot *kept);
