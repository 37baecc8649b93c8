/* Lists the connections and receivers for the other front ends (service/connections.h). Loop thread. */
#pragma once

#include "servicebus/link.h"

void sb_directory_register(struct servicebus *sb);
void sb_directory_unregister(struct servicebus *sb);

void sb_directory_add_consumer(struct sb_link *l);
/* Does nothing if the link was not added. */
void sb_directory_remove_consumer(struct sb_link *l);
