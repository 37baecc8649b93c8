/* YAML to JSON and back, as far as policies need it: one document of mappings, sequences and
 * scalars, with anchors, aliases and merge keys (<<). Tags are refused.
 * Of plain scalars null (also ~, and nothing), true, false and numbers as JSON writes them are
 * that; everything else is text, unless the caller expects another type there. One thread. */
#pragma once

#include "base/json.h"

#define YAML_DEPTH_MAX 16

struct yaml_error {
    unsigned line; /* from 1 */
    char text[160];
};

enum yaml_kind { YAML_SCALAR, YAML_SEQUENCE, YAML_MAPPING, YAML_ALIAS };

/* A value as it was written. Nodes are in document order, so a node's children follow it. A document can have a
 * node for every two bytes, so the fields are narrow. */
struct yaml_node {
    unsigned line; /* of the member's name, or of the value */
    uint8_t kind;  /* enum yaml_kind */
    bool is_plain; /* a scalar without quotes */
    bool is_merge; /* the value of a merge key */
    bool is_aliased;
    uint32_t name_at, name_bytes; /* of a mapping's member, in `texts` */
    uint32_t text_at, text_bytes; /* of a scalar, in `texts` */
    uint32_t target;              /* the node that an alias refers to; otherwise the node itself */
    uint32_t end; /* the first node that is not below it; 0 while it is being read */
};

struct yaml {
    struct json *root; /* the value; objects without duplicate members */
    struct yaml_node *nodes;
    size_t count, room;
    struct buf texts;
};

/* The type that a scalar is expected to have. A scalar that does not fit it is read as YAML_ANY. */
enum yaml_type {
    YAML_ANY,
    YAML_TEXT,    /* also 5000 and true, as they were written */
    YAML_SWITCH,  /* also yes, no, on and off */
    YAML_SECONDS, /* also a duration, such as 5m */
    YAML_SHARE,   /* also a percentage, such as 5% */
    YAML_BYTES,   /* also a size, such as 10MB */
};

/* `path` has the names of the members that lead to a scalar. Sequences add no name. */
typedef enum yaml_type yaml_type_at(const struct span *path, size_t count);

/* False and *ret_error when the text is malformed or unsupported. `type_at` may be NULL. */
bool yaml_read(struct span text, yaml_type_at *type_at, struct yaml *ret,
               struct yaml_error *ret_error);
void yaml_release(struct yaml *y);

/* The node of a member of a node (the document's is 0); the node itself when it has none of that
 * name, or has it only through a merge key. */
size_t yaml_member(const struct yaml *y, size_t node, struct span name);
/* The line of "rules[3].message_regex" below a node, or of as much of it as is there. */
unsigned yaml_line(const struct yaml *y, size_t node, const char *field);

/* Appends an object as block YAML, each line indented by so much. yaml_read gives it back. What
 * might do harm on a terminal is escaped. */
void yaml_add_object(const struct json *object, unsigned indent, struct buf *out);
/* Appends text as a scalar that is read back as text. */
void yaml_add_text(struct span text, struct buf *out);
