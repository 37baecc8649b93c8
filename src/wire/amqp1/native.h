/* The properties in an envelope's `native` part (wire/amqp1/stored.h), for routing rules. Pure functions; any thread. */
#pragma once

#include "wire/amqp1/message.h"

/* No sections if the part is empty or malformed. */
struct amqp1_message amqp1_native_read(struct span native);
/* Appends the part with some properties replaced. A text's p is NULL to clear one; a NULL entry keeps it. */
void amqp1_native_change(struct span native, const struct span *texts[static AMQP1_PROPERTY_FIELDS],
                         struct buf *out);
