/* Describes the shape of a value, so that values which all differ can still be compared. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Of two traits that explain a failure equally well, the earlier one is reported. */
enum trait {
    TRAIT_FRACTION, /* numbers have only this one and TRAIT_LONG_FRACTION */
    TRAIT_NON_ASCII,
    TRAIT_NON_LATIN1,
    TRAIT_SUPPLEMENTARY,
    TRAIT_LINE_BREAK,
    TRAIT_CONTROL,
    TRAIT_PADDED,
    TRAIT_JSON, /* an object or array; set by the caller of shape_of */
    TRAIT_ISO_DATE,
    TRAIT_NUMERIC,
    TRAIT_LONG_FRACTION,
    TRAIT_LEADING_ZERO,
    TRAIT_DIGIT, /* this one and the later ones occur in ordinary text */
    TRAIT_UPPERCASE,
    TRAIT_LOWERCASE,
    TRAIT_PUNCTUATION, /* the first of 33: the space and each ASCII punctuation mark */
};
#define TRAIT_COUNT (TRAIT_PUNCTUATION + 33)
#define TRAIT_BIT(trait) (UINT64_C(1) << (trait))

#define SHAPE_FORMAT_MAX 20

struct shape {
    uint64_t traits;
    size_t characters;
    /* The text with "a" for each word and "9" for each run of digits; empty if that is too long. */
    char format[SHAPE_FORMAT_MAX + 1];
    struct span prefix, suffix; /* a word and its separator, as in "http:" and ".pdf"; or empty */
};

/* The spans point into the text. */
struct shape shape_of(struct span text);

struct span trait_name(enum trait trait);
/* Appends a predicate, such as "contains a line break". */
void trait_describe(enum trait trait, bool is_present, struct buf *out);
