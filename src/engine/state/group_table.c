/* The table of cause groups. While the log is read a letter may name a group whose image is still to
 * come: it is there without one until then, and is counted by the letters all the same. */
#include "engine/state/group_table.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/state/state.h"

#include <assert.h>
#include <stdlib.h>

#define MINUTE_MS 60000
#define HOUR_MS 3600000

struct group *group_at(const struct engine_state *st, uint32_t place) {
    return st->groups[place];
}

struct group *group_by_number(const struct engine_state *st, uint32_t number) {
    uint32_t i = hash_index_first(&st->groups_by_number, number);
    while (i && group_at(st, i)->number != number)
        i = group_at(st, i)->next_by_number;
    return i ? group_at(st, i) : NULL;
}

struct group *group_next_with_key(const struct engine_state *st, uint64_t key,
                                  const struct group *previous) {
    uint32_t i =
        previous ? st->group_keys[previous->place].next : hash_index_first(&st->groups_by_key, key);
    while (i && st->group_keys[i].key != key)
        i = st->group_keys[i].next;
    return i ? group_at(st, i) : NULL;
}

struct group *group_by_key(const struct engine_state *st, uint64_t key, uint32_t queue) {
    for (struct group *g = NULL; (g = group_next_with_key(st, key, g));)
        if (queue ? g->queue == queue : !queue_at(st, g->queue)->dropping)
            return g;
    return NULL;
}

static uint32_t place_new(struct engine_state *st) {
    if (st->free_group_count)
        return st->free_groups[--st->free_group_count];
    uint32_t place = ++st->group_count;
    if (place >= st->group_cap) {
        st->group_cap = st->group_cap ? st->group_cap * 2 : 64;
        st->groups = mem_grow(st->groups, st->group_cap * sizeof(struct group *));
        st->group_keys = mem_grow(st->group_keys, st->group_cap * sizeof *st->group_keys);
    }
    return place;
}

static void link_to_queue(struct engine_state *st, struct group *g, struct queue *q) {
    g->queue = q->place;
    g->previous_of_queue = 0;
    g->next_of_queue = q->first_group;
    if (g->next_of_queue)
        group_at(st, g->next_of_queue)->previous_of_queue = g->place;
    q->first_group = g->place;
    q->groups++;
}

struct group *group_of_record(struct engine_state *st, uint32_t number, struct queue *q) {
    struct group *g = group_by_number(st, number);
    if (g)
        return g;
    g = mem_alloc(sizeof *g);
    g->place = place_new(st);
    g->number = number;
    st->groups[g->place] = g;
    st->live_groups++;
    if (number >= st->next_group)
        st->next_group = number + 1;
    hash_index_add(&st->groups_by_number, g->place);
    link_to_queue(st, g, q);
    return g;
}

static void unlink_from_queue(struct engine_state *st, struct group *g) {
    struct queue *q = queue_at(st, g->queue);
    q->groups--;
    if (q->dead_trim_group == g->place) { /* a walk goes on behind it */
        q->dead_trim_group = g->next_of_queue;
        q->dead_trim_after = (struct letter_place){INT64_MIN, 0};
    }
    if (g->previous_of_queue)
        group_at(st, g->previous_of_queue)->next_of_queue = g->next_of_queue;
    else
        q->first_group = g->next_of_queue;
    if (g->next_of_queue)
        group_at(st, g->next_of_queue)->previous_of_queue = g->previous_of_queue;
}

void group_keep_texts(struct record_group *r, char **memory) {
    struct span spans[GROUP_SPANS];
    char *texts = spans_keep(spans, record_group_spans(r, spans));
    r->title = spans[0];
    r->error_class = spans[1];
    r->owner = spans[2];
    r->note = spans[3];
    for (unsigned i = 0; i < r->version_count; i++)
        r->versions[i].name = spans[4 + i];
    if (r->source.n > 0)
        r->source = spans[4 + r->version_count];
    r->pattern = spans[5 + r->version_count];
    r->culprit = spans[6 + r->version_count];
    r->rules.split_by = spans[7 + r->version_count];
    free(*memory);
    *memory = texts;
}

void apply_group(struct engine_state *st, const struct record_group *r, uint64_t position,
                 size_t bytes) {
    struct group *g = group_of_record(st, r->group, queue_of_record(st, r->queue));
    if (r->moved_in_seq >= st->next_dead_seq)
        st->next_dead_seq = r->moved_in_seq + 1;
    st->cause_events += g->position == 0 || r->regressed_at != g->image.regressed_at ||
                        r->announce_at != g->image.announce_at;
    st->may_regroup |= r->rules.task != REGROUP_NONE;
    if (!span_equal(r->title, g->image.title))
        g->title_hash = 0;
    g->image = *r;
    st->group_keys[g->place].key = r->key;
    group_keep_texts(&g->image, &g->texts);
    if (g->position == 0)
        hash_index_add(&st->groups_by_key, g->place);
    bool follows_its_letters = g->position == 0 && !group_is_empty(g); /* during recovery */
    st->live_bytes += bytes - g->image_bytes;
    g->position = position;
    g->image_bytes = bytes;
    group_index_update(st, g);
    if (follows_its_letters && r->source.n == 0)
        key_holds_update(st);
}

int64_t group_oldest_death(const struct engine_state *st, const struct group *g) {
    const uint32_t firsts[] = {letters_first(st, &g->dead), letters_first(st, &g->moved)};
    int64_t oldest = TIME_NEVER;
    for (size_t k = 0; k < 2; k++)
        if (firsts[k] != 0 && letter_at(st, firsts[k])->died_at < oldest)
            oldest = letter_at(st, firsts[k])->died_at;
    return oldest;
}

bool group_is_empty(const struct group *g) {
    return g->count == 0 && g->open == 0 && g->discarded == 0 && g->spares == 0;
}

void group_remove(struct engine_state *st, struct group *g) {
    group_index_remove(st, g);
    unlink_from_queue(st, g);
    if (g->position)
        hash_index_remove(&st->groups_by_key, g->place);
    hash_index_remove(&st->groups_by_number, g->place);
    st->live_bytes -= g->image_bytes;
    st->live_groups--;
    st->groups[g->place] = NULL;
    if (st->free_group_count == st->free_group_cap) {
        st->free_group_cap = st->free_group_cap ? st->free_group_cap * 2 : 64;
        st->free_groups = mem_grow(st->free_groups, st->free_group_cap * sizeof(uint32_t));
    }
    st->free_groups[st->free_group_count++] = g->place;
    free(g->texts);
    free(g->version_uses);
    free(g);
}

void apply_group_gone(struct engine_state *st, uint32_t number) {
    struct group *g = group_by_number(st, number);
    if (g && group_is_empty(g))
        group_remove(st, g);
}

/* -- counting -------------------------------------------------------------------------------- */

/* Moves a ring on to the slot of `number`, clearing what it passes over; false when the number is
 * older than the whole ring. */
static bool ring_move(uint32_t *ring, int64_t size, int64_t *newest, int64_t number) {
    if (number <= *newest - size)
        return false;
    int64_t from = *newest + 1 > number - size + 1 ? *newest + 1 : number - size + 1;
    for (int64_t i = from; i <= number; i++)
        ring[i % size] = 0;
    if (number > *newest)
        *newest = number;
    return true;
}

void group_count_death(struct record_group *r, int64_t at, uint8_t version) {
    if (at < 0)
        at = 0;
    r->total++;
    if (at > r->last_seen)
        r->last_seen = at;
    if (r->first_seen == 0 || at < r->first_seen)
        r->first_seen = at;
    const uint8_t index = record_group_version_index(r, version);
    if (index != VERSION_NONE)
        r->versions[index].total++;
    int64_t minute = at / MINUTE_MS, hour = at / HOUR_MS;
    if (ring_move(r->minutes, GROUP_MINUTES, &r->minute_at, minute))
        r->minutes[minute % GROUP_MINUTES]++;
    if (ring_move(r->hours, GROUP_HOURS, &r->hour_at, hour))
        r->hours[hour % GROUP_HOURS]++;
}

void group_count_letter(struct engine_state *st, struct queue *q, const struct letter_image *m) {
    struct group *g = group_of_record(st, m->group, q);
    group_count_death(&g->image, m->died_at, m->version);
    group_index_update_times(st, g);
}

void group_count_version(struct group *g, uint8_t id, bool is_letter, int delta) {
    if (id == VERSION_NONE)
        return;
    if (id >= g->version_use_count)
        g->version_uses = mem_grow(g->version_uses, (id + 1U) * sizeof *g->version_uses);
    while (id >= g->version_use_count)
        g->version_uses[g->version_use_count++] = (struct version_use){0};
    g->version_uses[id].messages += (uint32_t)delta;
    if (is_letter)
        g->version_uses[id].letters += (uint32_t)delta;
}

struct version_use group_version_use(const struct group *g, uint8_t id) {
    return id < g->version_use_count ? g->version_uses[id] : (struct version_use){0};
}

/* Subtracts the latest death up to `number`: a letter's time of death may have been renewed since it was counted. */
static void ring_subtract(uint32_t *ring, int64_t size, int64_t newest, int64_t number) {
    for (int64_t i = number < newest ? number : newest; i >= 0 && i > newest - size; i--) {
        if (ring[i % size] > 0) {
            ring[i % size]--;
            return;
        }
    }
}

void group_uncount_death(struct record_group *r, int64_t at, uint8_t version) {
    /* A merge or split moves letters without their totals, and a letter in a DLQ can outlive the group that counted it. */
    if (r->total == 0 || at < r->first_seen)
        return;
    r->total--;
    const uint8_t index = record_group_version_index(r, version);
    if (index != VERSION_NONE && r->versions[index].total > 0)
        r->versions[index].total--;
    ring_subtract(r->minutes, GROUP_MINUTES, r->minute_at, at / MINUTE_MS);
    ring_subtract(r->hours, GROUP_HOURS, r->hour_at, at / HOUR_MS);
}

static uint64_t ring_sum(const uint32_t *ring, int64_t size, int64_t newest, int64_t now) {
    int64_t from = (now > newest ? now : newest) - size + 1, to = now < newest ? now : newest;
    from = from > 0 ? from : 0;
    uint64_t sum = 0;
    for (int64_t i = from, at = from % size; i <= to; i++, at = at + 1 < size ? at + 1 : 0)
        sum += ring[at];
    return sum;
}

void group_window(const struct group *g, int64_t now, uint64_t *ret_hour, uint64_t *ret_day) {
    const struct record_group *r = &g->image;
    *ret_hour = ring_sum(r->minutes, GROUP_MINUTES, r->minute_at, now / MINUTE_MS);
    *ret_day = ring_sum(r->hours, GROUP_HOURS, r->hour_at, now / HOUR_MS);
}

void groups_release(struct engine_state *st) {
    group_index_release(st);
    for (uint32_t i = 1; i <= st->group_count; i++)
        if (st->groups[i]) {
            free(st->groups[i]->texts);
            free(st->groups[i]->version_uses);
            free(st->groups[i]);
        }
    free(st->groups);
    free(st->group_keys);
    free(st->free_groups);
}
