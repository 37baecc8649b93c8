/* The table of cause groups. */
#pragma once

#include "engine/state/state.h"

struct engine_state;
struct group;
struct letter_image;
struct queue;
struct record_group;

struct group *group_at(const struct engine_state *st, uint32_t place);
struct group *group_by_number(const struct engine_state *st, uint32_t number); /* or NULL */
/* Of this queue (place), or of any that has a name when it is 0; NULL = none. */
struct group *group_by_key(const struct engine_state *st, uint64_t key, uint32_t queue);
/* Iterates over the groups with this key, also those of dropped queues. Pass NULL to get the first. */
struct group *group_next_with_key(const struct engine_state *st, uint64_t key,
                                  const struct group *previous);
/* The group a record of that queue speaks of; made without an image when it is not there yet. */
struct group *group_of_record(struct engine_state *st, uint32_t number, struct queue *q);
/* Moves the texts of an image to one new allocation, which replaces `*memory`. They may point into the old one. */
void group_keep_texts(struct record_group *r, char **memory);
/* One more death at that time, and one less. */
void group_count_death(struct record_group *r, int64_t at, uint8_t version);
/* Counts a message that has died, or has arrived as a letter, in its group. */
void group_count_letter(struct engine_state *st, struct queue *q, const struct letter_image *m);
/* Adds `delta` messages to the counts of a version id, which may be VERSION_NONE. */
void group_count_version(struct group *g, uint8_t id, bool is_letter, int delta);
struct version_use group_version_use(const struct group *g, uint8_t id);
void group_uncount_death(struct record_group *r, int64_t at, uint8_t version);
void group_window(const struct group *g, int64_t now, uint64_t *ret_hour, uint64_t *ret_day);
int64_t group_oldest_death(const struct engine_state *st,
                           const struct group *g);           /* or TIME_NEVER */
bool group_is_empty(const struct group *g);                  /* no letter names it */
void group_remove(struct engine_state *st, struct group *g); /* it is empty */
void groups_release(struct engine_state *st);

void apply_group(struct engine_state *st, const struct record_group *r, uint64_t position,
                 size_t bytes);
void apply_group_gone(struct engine_state *st, uint32_t number);
