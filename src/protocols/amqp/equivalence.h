/* What is declared again must be what is there: compared as RabbitMQ compares, told in its words. What
 * a policy adds is not compared, nor what means nothing to the type of queue. */
#pragma once

#include "protocols/amqp/front.h"

struct declared {
    const char *kind; /* "queue", "exchange" */
    const struct place *place;
    uint32_t method;
};

/* Each: false when the two differ, and the channel failed with 406. */
bool is_same_text(struct channel *c, const struct declared *d, const char *name,
                  struct span received, struct span current);
bool is_same_flag(struct channel *c, const struct declared *d, const char *name, bool received,
                  bool current);
/* Of JSON objects as text, or empty. */
bool are_same_arguments(struct channel *c, const struct declared *d, struct span received,
                        struct span current);
