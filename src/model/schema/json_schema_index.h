/* The documents of a JSON Schema, and the resolution of `$ref` among them. Nothing is fetched. Any thread. */
#pragma once

#include "base/json.h"

/* A subschema with what it inherits from the schemas around it. */
struct subschema {
    const struct json *json;
    const char *base; /* the URI against which its references are resolved */
    unsigned draft;   /* 4, 6, 7, 2019 or 2020; 0 if `$schema` names another dialect */
};

struct schema_index {
    struct subschema root;
    struct json *documents;
    struct schema_entry *entries;
    size_t count;
};

/* `text` is a JSON array: the name and the schema of each reference, and then the root schema. False if it
 * is invalid or over a limit. Release the index in either case. */
bool schema_index_init(struct schema_index *x, struct span text) MUST_CHECK;
void schema_index_release(struct schema_index *x);

/* The subschema `json`, which lies within `outer`. */
struct subschema schema_index_enter(const struct schema_index *x, struct subschema outer,
                                    const struct json *json);
/* The target of a reference in `from`. Its `json` is NULL if there is none. */
struct subschema schema_index_resolve(const struct schema_index *x, struct subschema from,
                                      const char *reference);
