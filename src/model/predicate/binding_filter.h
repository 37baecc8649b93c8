/* The filter of a binding. It is stored among the binding's arguments, a JSON object as text or empty, so it
 * is part of the binding's identity. Pure functions; any thread. */
#pragma once

#include "model/predicate/predicate.h"

#define BINDING_FILTER_ARGUMENT "x-nixie-filter"

/* Sets *ret to the compiled filter, which the caller frees, or to NULL if there is none. Returns false and
 * sets *ret_error if it is invalid. */
bool binding_filter_compile(struct span arguments, struct predicate **ret,
                            struct predicate_error *ret_error) MUST_CHECK;
bool binding_filter_is_valid(struct span arguments, struct predicate_error *ret_error) MUST_CHECK;

/* Adds a filter, which must be UTF-8, to arguments that have none. An empty filter adds nothing. */
void binding_filter_add(struct buf *arguments, struct span filter);
/* Appends the text of the filter, if any, to `filter`, and the other arguments to `others` (may be NULL) as a
 * JSON object. */
void binding_filter_split(struct span arguments, struct buf *filter, struct buf *others);
