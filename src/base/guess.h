/* What somebody meant who typed a word that is none. Pure; any thread. */
#pragma once

/* The nearest of the words shown to it, if one is near: guess_begin, guess_add for each, guess_best. */
struct guess {
    const char *typed;
    const char *best; /* NULL: none yet */
    unsigned distance;
    unsigned edits; /* the distance without the allowance for a common beginning; it breaks ties */
};

void guess_begin(struct guess *g, const char *typed);
void guess_add(struct guess *g, const char *word); /* borrowed */
/* NULL when none is near enough to be meant. */
const char *guess_best(const struct guess *g);
