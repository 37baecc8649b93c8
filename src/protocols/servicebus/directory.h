/* Lists the connections and receivers for the other front ends (service/connections.h). Loop thread. */
#pragma once

#include "protocols/servicebus/link.h"

void sb_directory_register(struct servicebus *sb);
void sb_directory_unregister(struct servicebus *sb);
