/* Queue settings that only one protocol reads. They are stored with the queue as one JSON object with a
 * member per protocol; a front end changes only its own member. This module converts between that
 * stored form and the public form, `protocols` in the HTTP API and in policy files. Any thread. */
#pragma once

#include "model/fields.h"

struct protocol_field {
    const char *name, *stored_name; /* name NULL: local to this server, and never exported */
    enum json_kind kind;            /* a false JSON_BOOL is not stored */
    int64_t min, max;               /* of an integer; max also bounds the bytes of a string */
    const char *(*check)(const struct json *value); /* optional; returns an error message or NULL */
};

struct protocol_schema {
    const char *name;
    const struct protocol_field *fields; /* ends with a NULL stored_name */
};

/* The field with this public name, or NULL. */
const struct protocol_field *protocol_field_find(struct span protocol, struct span name);

/* Appends a member per protocol to an open JSON object. */
void protocol_settings_export(struct span stored, struct buf *out);
/* Validates the public form (NULL: no settings) and appends the stored form, which keeps the local
 * fields and unknown protocols of `stored`. Skips the member "amqp", which is the queue's declaration. */
void protocol_settings_import(const struct json *protocols, struct span stored, struct buf *out,
                              struct field_errors *errors);
/* Validates the protocol settings of a topic (model/topic.h), which are stored in their public form. */
void protocol_settings_check_topic(const struct json *protocols, struct field_errors *errors);
/* Compares two stored forms, ignoring local fields. */
bool protocol_settings_equal(struct span a, struct span b);
bool protocol_settings_has(struct span stored, const struct protocol_schema *protocol);
