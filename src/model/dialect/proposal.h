/* Proposes a mapping for dead letters that an application writes itself, from the names of their headers and JSON members. The result is
 * only shown. Letters are untrusted. Pure functions; any thread. */
#pragma once

#include "model/dialect/dialect.h"

#define PROPOSED_NAME_SIZE 96

/* Names contain only letters, digits and "_.-", so a shell needs no quotes. Zeros are the initial state. */
struct dialect_proposal {
    struct proposed_field {
        char name[PROPOSED_NAME_SIZE]; /* of the header, or the path in the body; empty: none */
        bool is_in_body;
    } fields[DIALECT_MAPPED_COUNT];
    char unwrap[PROPOSED_NAME_SIZE];
    const char *experimental_dialect; /* of a letter that needs no mapping, or NULL */
};

/* Fills gaps of the proposal. `known` has the bit of each field that the letter has without it. */
void dialect_proposal_add(struct dialect_proposal *p, const struct dialect_letter *letter,
                          unsigned known);
