/* The JSON form of the Pub/Sub messages: protobuf's JSON mapping, driven by the descriptors. Any thread. */
#pragma once

#include "base/json.h"
#include "wire/pubsub/codec.h"

/* The largest valid Publish request has about 105,000. */
#define PB_JSON_VALUES_MAX 250000

enum pb_json_flags {
    PB_JSON_IGNORE_UNKNOWN = 1, /* reading: members and enum names that we do not define */
    PB_JSON_ENUM_NUMBERS = 2,   /* writing */
};

/* Parses a JSON object into the arena. An empty text is an empty message. NULL on failure. */
void *pb_from_json(const ProtobufCMessageDescriptor *type, struct span text, unsigned flags,
                   struct arena *arena, struct pb_error *ret_error);
/* Sets a singular field, such as "topic.name", from a URL's decoded path or query. */
bool pb_set_field(void *message, struct span path, struct span value, struct arena *arena,
                  struct pb_error *ret_error) MUST_CHECK;
/* Parses a time in RFC 3339 format into an initialized timestamp. */
bool pb_parse_timestamp(struct span s, Ps__Timestamp *t) MUST_CHECK;

/* Appends a JSON object. Defaults are omitted, and invalid UTF-8 becomes U+FFFD. */
void pb_to_json(const void *message, unsigned flags, struct buf *out);
/* The same into an object that is already open. */
void pb_put_members(struct json_writer *w, const void *message, unsigned flags);
