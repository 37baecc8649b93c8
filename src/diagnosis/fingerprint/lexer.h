/* Splits an error message into the text that describes the failure and the values that vary between its
 * occurrences. Part of the version 3 keys; private to diagnosis/fingerprint. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

enum lexeme_kind {
    LEXEME_SEPARATOR, /* punctuation or white space */
    LEXEME_WORD,
    LEXEME_NAME, /* of a field, column, type or similar */
    LEXEME_CODE, /* a status or error code */
    LEXEME_VALUE,
};

struct lexeme {
    enum lexeme_kind kind;
    struct span text;
    /* Of a value. */
    const char *placeholder;
    bool is_sensitive; /* may identify a person or hold a credential */
};

/* True for a value that no title shows. A long one would crowd out the message. */
static inline bool lexeme_is_always_hidden(const struct lexeme *x) {
    enum { VALUE_BYTES_MAX = 64 };
    return x->kind == LEXEME_VALUE && (x->is_sensitive || x->text.n > VALUE_BYTES_MAX);
}

struct lexer {
    struct span text;
    size_t at;
    bool quotes_are_names;
    bool ignores_names;     /* an unquoted name may be returned as a word, which is faster */
    struct lexeme previous; /* the last one that is no separator */
    struct span before;     /* the word before `previous` */
    size_t suffix_end;      /* the identifier after a prefix such as "cus_" ends here */
    size_t nested_end;      /* the quote that closes a nested message */
    unsigned unclosed;      /* one bit for each kind of quote that is not closed again */
};

/* Only the first FINGERPRINT_MESSAGE_MAX bytes are read. With `quotes_are_names`, every quoted identifier is a
 * name, as in the message of a KeyError. */
struct lexer lexer_begin(struct span message, bool quotes_are_names);
bool lexer_next(struct lexer *l, struct lexeme *ret);
