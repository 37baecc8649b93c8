/* The Service Bus admin API: Atom over HTTP, on the port of Nixie's own API (src/protocols/README.md#service-bus-admin).
 * Loop thread. */
#pragma once

#include "protocols/servicebus/state.h"

/* Call once, before there are HTTP connections. */
void sb_admin_register(struct servicebus *sb);
