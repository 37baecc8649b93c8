/* What to write instead of a refused duration, share, size or rate in a JSON or YAML document. The member's name says which it
 * is. The range comes from the message of the error, because that is all that a client gets from a server. Pure; any thread. */
#pragma once

#include "base/json.h"

enum value_spelling {
    SPELLING_NONE,    /* no person wrote the value, so there is no advice */
    SPELLING_UNITS,   /* as in a policy file: 1h, 5% or 64M */
    SPELLING_NUMBERS, /* as in JSON for the API */
};

/* The text is empty if the error is about anything else. */
struct value_advice {
    char text[128]; /* "; write a duration such as 1h" */
};

/* `field` and `message` are those of the error. */
struct value_advice value_advice(const char *field, const char *message, struct span typed,
                                 enum value_spelling spelling);
/* The same for the value at `field` in the refused document. */
struct value_advice value_advice_in(const struct json *document, const char *field,
                                    const char *message, enum value_spelling spelling);
