/* Finds the host that a network error names. It affects no key. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define HOST_BYTES_MAX 100 /* a longer name would crowd out the message */

/* Returns the name or address without a port, or an empty span. Only the wording of a failed request or connection counts, because
 * many other errors link to their documentation. */
struct span host_find(struct span message);

/* Returns the text if all of it is a host, and otherwise an empty span. */
struct span host_check(struct span text);

/* True if the text has the host, and not only a longer name that contains it. */
bool host_is_in(struct span text, struct span host);
