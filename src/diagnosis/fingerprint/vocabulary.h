/* The English words that tell what a neighbouring part of an error message is. Part of the version 3 keys;
 * private to diagnosis/fingerprint. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

enum word_class {
    WORDS_BEFORE_CODE,    /* exit 3 */
    WORDS_BEFORE_STATUS,  /* returned 503 */
    WORDS_BEFORE_REASON,  /* reason=expired */
    WORDS_BEFORE_NAME,    /* column "email" */
    WORDS_BEFORE_SUBJECT, /* invalid currency */
    WORDS_BEFORE_USER,    /* user alice */
    WORDS_BEFORE_HOST,    /* connect to db:5432 */
    WORDS_BEFORE_INPUT,   /* string "abc" */
    WORDS_NEAR_STATUS,    /* got 503 */
    WORDS_COMMON_STATUSES,
    WORDS_FILE_EXTENSIONS,
    WORDS_AFTER_USER,
    WORDS_OF_USER,        /* user id */
    WORDS_OF_OTHER_CODES, /* zip code */
    WORDS_WITHIN_NAMES,   /* Rio de Janeiro */
    WORDS_LINKING,
    WORDS_UNITS,
    WORDS_CALENDAR,
    WORDS_TYPES,
    WORDS_FIELDS,
    WORDS_TOP_LEVEL_DOMAINS,
};

/* Ignores case. */
bool word_is(struct span word, enum word_class class);

/* True if the text has a word that says how something failed, such as "refused" or ECONNRESET. */
bool text_describes_failure(struct span text);

/* True if `rest`, which follows a name, says that it is one: " is required". */
bool text_follows_name(struct span rest);

/* True if `rest`, which follows the number `status`, begins with its HTTP reason phrase. */
bool text_follows_status(struct span status, struct span rest);
