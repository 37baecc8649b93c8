/* The filter of a binding. It is stored among the binding's arguments, a JSON object as text or empty, so it
 * is part of the binding's identity. Pure functions; any thread. */
#pragma once

#include "model/predicate/routing_rules.h"

#define BINDING_FILTER_ARGUMENT "x-nixie-filter"

/* Sets *ret to the compiled filter, which the caller frees, or to NULL if there is none. Returns false and
 * sets *ret_error if it is invalid. */
bool binding_filter_compile(struct span arguments, struct predicate **ret,
                            struct predicate_error *ret_error) MUST_CHECK;
/* The same for its rules. */
bool binding_rules_compile(struct span arguments, struct routing_rules **ret,
                           struct rule_error *ret_error) MUST_CHECK;
/* Checks both. A binding cannot have a filter and rules. */
bool binding_filter_is_valid(struct span arguments, struct predicate_error *ret_error) MUST_CHECK;

/* Appends the array of rules. False if there is none. */
bool binding_rules_text(struct span arguments, struct buf *out);
bool binding_is_filtered(struct span arguments); /* by a filter or by rules */
/* The limit on these arguments. */
size_t binding_arguments_max(struct span arguments);

/* Adds a filter, which must be UTF-8, to arguments that have none. An empty filter adds nothing. */
void binding_filter_add(struct buf *arguments, struct span filter);
/* Appends the text of the filter, if any, to `filter`, and the arguments other than filter and rules to `others` (may be NULL) as a
 * JSON object. */
void binding_filter_split(struct span arguments, struct buf *filter, struct buf *others);
