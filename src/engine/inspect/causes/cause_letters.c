#include "engine/inspect/causes/cause_letters.h"

#include "engine/inspect/causes/groups.h"

#include <sys/param.h>

enum {
    RECENT_LETTERS_MIN = 5, /* fewer show no significant difference */
    PAUSE_MS = 30 * 60 * 1000,
    PAUSE_SEARCH_MS = 24 * 3600 * 1000,
    RECENT_WITHOUT_PAUSE_MS = 3600 * 1000,
};

static bool is_before(const struct letter *a, const struct letter *b) {
    return a->died_at != b->died_at ? a->died_at < b->died_at : a->dead_seq < b->dead_seq;
}

static const struct letter *nearest(const struct engine_state *st, uint64_t key,
                                    struct span permitted, struct letter_place place,
                                    bool is_forward) {
    const struct letter *best = NULL;
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        const struct letter_set *sets[] = {&g->dead, &g->moved};
        for (size_t k = 0; k < 2 && group_is_permitted(st, g, permitted); k++) {
            const uint32_t i = (is_forward ? letters_above : letters_below)(st, sets[k], place);
            if (i != 0 && (best == NULL || is_before(letter_at(st, i), best) == is_forward))
                best = letter_at(st, i);
        }
    }
    return best;
}

const struct letter *cause_letter_after(const struct engine_state *st, uint64_t key,
                                        struct span permitted, struct letter_place place) {
    return nearest(st, key, permitted, place, true);
}

const struct letter *cause_letter_before(const struct engine_state *st, uint64_t key,
                                         struct span permitted, struct letter_place place) {
    return nearest(st, key, permitted, place, false);
}

/* The time of the first death after `time`. There must be one. */
static int64_t next_death(const struct engine_state *st, uint64_t key, struct span permitted,
                          int64_t time) {
    return cause_letter_after(st, key, permitted, (struct letter_place){time, UINT64_MAX})->died_at;
}

bool cause_recent_since(const struct engine_state *st, uint64_t key, struct span permitted,
                        int64_t *ret_since) {
    const struct letter *newest = cause_letter_before(st, key, permitted, PLACE_LAST), *l = newest;
    for (size_t count = 1; l != NULL && count < RECENT_LETTERS_MIN; count++)
        l = cause_letter_before(st, key, permitted, letter_place_of(l));
    if (l == NULL)
        return false;
    const int64_t oldest = cause_letter_after(st, key, permitted, PLACE_FIRST)->died_at;
    /* Any two steps go back by PAUSE_MS or more, however many letters there are. */
    for (int64_t since = l->died_at; since > oldest && l->died_at - since <= PAUSE_SEARCH_MS;) {
        const int64_t earlier = next_death(st, key, permitted, since - PAUSE_MS);
        if (earlier == since) {
            *ret_since = since;
            return true;
        }
        since = earlier;
    }
    *ret_since =
        MIN(l->died_at, next_death(st, key, permitted, newest->died_at - RECENT_WITHOUT_PAUSE_MS));
    return *ret_since > oldest;
}
