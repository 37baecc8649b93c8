/* Text is UTF-8. Any thread. */
#pragma once

#include "base/bytes.h"

struct file_text {
    struct span text; /* without a byte order mark */
    /* NULL, or the problem of the first bad line and its remedy, as in "is not UTF-8; save the file as UTF-8". */
    const char *error;
    size_t line;
};

/* Reads the content of a text file. It refuses invalid UTF-8 and NUL bytes, and thereby UTF-16. */
struct file_text encoding_read(struct span bytes);

struct encoding_problem {
    char words[80];
};
/* "line 3 is not UTF-8; ...", for a file with an error. */
struct encoding_problem encoding_describe(struct file_text file);

/* The text without a byte order mark. For payloads and requests, which encoding_read must not refuse. */
struct span encoding_skip_mark(struct span s);

/* The text without white space at both ends. */
struct span encoding_trim(struct span s);

/* Writes a code point as UTF-8, and returns the number of bytes (at most 4). */
size_t encoding_put_utf8(uint32_t c, uint8_t *out);
void encoding_add_utf8(uint32_t c, struct buf *out);

/* Appends a text, with U+FFFD for each byte that is not part of a UTF-8 character. */
void encoding_repair(struct span text, struct buf *out);
