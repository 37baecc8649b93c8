/* The API's part of webhook push. Loop thread. */
#pragma once

#include "api/front.h"

/* Checks a change of the policy extensions against the server's settings and the caller's role. Both texts are unmasked.
 * Returns false if the reply is set. */
bool queue_push_is_permitted(struct call *c, struct span wanted, struct span current) MUST_CHECK;

/* POST /queues/{queue}/push/test */
void handle_push_test(struct call *c);
