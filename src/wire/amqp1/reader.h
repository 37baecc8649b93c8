/* Reads AMQP 1.0 values in place: nothing is copied or allocated, and spans point into the input. Reading
 * a container takes constant time; its items are read on demand. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"
#include "wire/amqp1/types.h"

#define AMQP1_DEPTH_MAX 24                  /* containers and descriptors within one another */
#define AMQP1_UNKNOWN_DESCRIPTOR UINT64_MAX /* a symbol that the standard does not define */

/* Zeroed, it is null. */
struct amqp1_value {
    enum amqp1_type type;
    uint32_t count; /* items of a container; in a map, keys and values */
    /* An integer (sign-extended), boolean, character or timestamp, the bits of a float or double, or the
     * descriptor of a described value. */
    uint64_t number;
    /* The content of a binary, string, symbol, UUID or decimal, the items of a container, or the encoded
     * value behind a descriptor. Strings are not checked for UTF-8. */
    struct span bytes;
    struct span encoded; /* the whole value; empty for an element of an array */
};

/* Takes one value off the front of `in`. False if it is malformed or incomplete. */
bool amqp1_read(struct span *in, struct amqp1_value *ret) MUST_CHECK;
/* The first value of the bytes; null if there is none. */
struct amqp1_value amqp1_decode(struct span encoded);
/* The value behind a descriptor, or `v` itself if it has none. */
struct amqp1_value amqp1_unwrap(const struct amqp1_value *v);
/* True if all nested items are well-formed and within AMQP1_DEPTH_MAX. Takes linear time. */
bool amqp1_is_valid(const struct amqp1_value *v);

static inline bool amqp1_is_text(const struct amqp1_value *v) {
    return v->type == AMQP1_STRING || v->type == AMQP1_SYMBOL;
}

/* The content of a string or symbol; p is NULL for any other type. */
static inline struct span amqp1_text(const struct amqp1_value *v) {
    return amqp1_is_text(v) ? v->bytes : span_of(NULL, 0);
}

/* Accepts an integer of any width, and a timestamp. False for other types and above INT64_MAX. */
bool amqp1_integer(const struct amqp1_value *v, int64_t *ret) MUST_CHECK;

/* -- containers ------------------------------------------------------------------------------ */

struct amqp1_items {
    struct span rest;
    uint32_t left;
    uint8_t element_code; /* of an array, else 0 */
    bool is_malformed;
};

/* Iterates over a list, map or array. Any other value has no items. */
struct amqp1_items amqp1_items_of(const struct amqp1_value *container);
/* False at the end and at a malformed item; *ret is null then. */
bool amqp1_next(struct amqp1_items *items, struct amqp1_value *ret);
bool amqp1_next_entry(struct amqp1_items *map, struct amqp1_value *ret_key,
                      struct amqp1_value *ret_value);
/* Finds the entry whose key is this string or symbol. False if there is none; *ret is null then. */
bool amqp1_map_find(const struct amqp1_value *map, struct span key, struct amqp1_value *ret);
/* The same, for callers that treat a missing entry as null. */
struct amqp1_value amqp1_map_get(const struct amqp1_value *map, const char *key);
