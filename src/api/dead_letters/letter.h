/* What other routes share with those that act on one message. Loop thread. */
#pragma once

#include "api/front.h"

/* Cancels the message c->id of c->queue, with the reasons in the request's query. Sets the reply only if it returns false. */
bool call_cancel(struct call *c) MUST_CHECK;
