/* Sources in requests, and the key `sources` of a policy file. One thread. */
#pragma once

#include "cli/remote.h"

enum { SOURCE_PROBE_WAIT_S = 30 }; /* for the reply to a connection test */

/* Begins the path "/sources/NAME". */
void remote_begin_source(struct remote *r, const char *name);
/* The members of a source that define it, as a new object. Accepts NULL. */
struct json *source_definition_of(const struct json *source);
/* Stores or validates a definition without a connection test. -1, or the exit code after an error message. */
int source_put(struct remote *r, const char *name, const struct json *definition, bool is_dry_run,
               const char *reason);
/* Prints the sources of the named queues, or all if `queues` is empty, as YAML. The result is as above. */
int sources_dump(struct remote *r, char **queues);
