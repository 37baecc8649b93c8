/* The Service Bus admin API: Atom over HTTP, on the port of Nixie's own API (docs/decisions/0085-servicebus-admin-api.md).
 * Loop thread. */
#pragma once

#include "servicebus/state.h"

/* Call once, before there are HTTP connections. */
void sb_admin_register(struct servicebus *sb);
