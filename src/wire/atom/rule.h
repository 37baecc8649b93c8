/* The description of a Service Bus rule. Pure functions; any thread. */
#pragma once

#include "model/predicate/routing_rules.h"
#include "wire/atom/xml.h"

/* The names of a correlation filter's fields, by enum message_field. */
extern const char *const atom_correlation_names[FIELD_TEXT_COUNT];

/* Does not compile the expressions. Spans point into the tree and the arena. */
bool atom_rule_read(const struct xml *description, struct arena *arena, struct routing_rule *ret,
                    struct xml_error *error) MUST_CHECK;
/* Appends a valid rule as an element of that name. */
void atom_rule_add(struct buf *out, const char *element, const struct routing_rule *rule);
