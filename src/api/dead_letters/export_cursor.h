/* The position between two pages of an export. The client holds it, so a decoded cursor is untrusted. Any thread. */
#pragma once

#include "model/export_manifest.h"

struct export_cursor {
    int64_t started_at;
    uint64_t fence;
    int64_t after_died_at; /* with after_seq: the last dead letter that was examined */
    uint64_t after_seq;
    uint64_t count, seq_max; /* of the dead letters exported so far */
    uint64_t damaged;        /* letters omitted so far */
    struct letters_sum sum;
};

enum { EXPORT_CURSOR_BYTES = 7 * sizeof(uint64_t) + sizeof(struct letters_sum) };

void export_cursor_put(uint8_t bytes[static EXPORT_CURSOR_BYTES], const struct export_cursor *c);
/* Parses those bytes in base64. False if the text is not a cursor. */
bool export_cursor_parse(struct span text, struct export_cursor *ret);
