/* The tags of a queue. */
#pragma once

#include "protocols/sqs/profile.h"

/* Adds the members of a map, which may be NULL. False: the call failed. */
bool tags_add(struct call *c, struct profile *p, const struct json *tags);
