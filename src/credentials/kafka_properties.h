/* Reads files of Kafka client properties, and lists of SASL extensions. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Start with the file's text in `rest`, which is modified, and zeros. */
struct kafka_properties {
    char *rest;
    unsigned line;            /* counts from 1 */
    const char *name, *value; /* without `=`, the name is the whole line and the value is NULL */
};

/* Advances to the next line that is neither empty nor a comment (# or !). False at the end. */
bool kafka_properties_next(struct kafka_properties *p);

#define KAFKA_EXTENSIONS_MAX 8

struct kafka_extensions {
    const char *items[2 * KAFKA_EXTENSIONS_MAX]; /* names and values, which point into `text` */
    size_t count;                                /* of items */
    char text[2049];
};

/* Reads "NAME=VALUE,NAME=VALUE", with the rules of RFC 7628. NULL is an empty list. */
bool kafka_extensions_read(const char *list, struct kafka_extensions *ret);
