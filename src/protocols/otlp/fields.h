/* Reads the fields of an OTLP message in either encoding, Protobuf or JSON. It allocates nothing and does not recurse:
 * only the fields that the caller asks for are examined. A missing or invalid field reads as its default. Any thread. */
#pragma once

#include "base/json.h"

struct otlp_field {
    uint32_t number;  /* in Protobuf */
    const char *name; /* in JSON */
};

struct otlp_message {
    const struct json *json; /* NULL in Protobuf */
    struct span bytes;
    const char **invalid; /* receives the name of the first field that cannot be read */
};

/* The items of a repeated message field. */
struct otlp_list {
    struct otlp_message rest;
    struct otlp_field field;
    size_t index;
};

struct otlp_list otlp_list_of(struct otlp_message m, struct otlp_field field);
bool otlp_list_next(struct otlp_list *list, struct otlp_message *ret_item);

struct otlp_message otlp_get_message(struct otlp_message m, struct otlp_field field);
/* The result points into the message, and need not be UTF-8. */
struct span otlp_get_string(struct otlp_message m, struct otlp_field field);
/* An enum, int64 or fixed64. Returns false if the field is missing. */
bool otlp_get_integer(struct otlp_message m, struct otlp_field field, int64_t *ret_value);
/* A trace or span id of `bytes` bytes, which is hexadecimal in JSON. A missing id is all zeros. */
void otlp_get_id(struct otlp_message m, struct otlp_field field, size_t bytes, uint8_t *ret_id);
