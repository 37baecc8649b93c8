/* The XML of the Service Bus admin API: a small tree for reading, and escaping for writing. Names lose their namespace,
 * because clients disagree about prefixes. Any thread. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

#define XML_BYTES_MAX (256 * 1024)
#define XML_DEPTH_MAX 16
#define XML_ELEMENTS_MAX 4096

struct xml_error {
    char text[256];
};

/* Sets the error and returns false. */
bool xml_fail(struct xml_error *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Elements with nil="true" are left out. */
struct xml {
    const char *name;
    const char *type; /* the attribute of that name without the value's prefix, or "" */
    struct span text; /* empty if it has children */
    struct xml *parent, *children, *next;
};

/* Returns the root, which lives in the arena, or NULL. A document type declaration is an error. */
const struct xml *xml_parse(struct span text, struct arena *arena, struct xml_error *error);
/* Both accept NULL. The first child of that name, or NULL; and its text, or empty. */
const struct xml *xml_child(const struct xml *parent, const char *name);
struct span xml_child_text(const struct xml *parent, const char *name);

/* For content and attributes. Characters that XML cannot hold become U+FFFD. */
void xml_add_text(struct buf *out, struct span text);
void xml_add_element(struct buf *out, const char *name, struct span text);
void xml_add_number(struct buf *out, const char *name, uint64_t n);
