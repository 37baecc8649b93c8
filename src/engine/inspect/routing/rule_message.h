/* Converts between a message to be published and the form in which routing rules read and change it. Internal to
 * src/engine/. Pure functions. */
#pragma once

#include "model/metadata/envelope.h"
#include "model/predicate/routing_rules.h"

/* The result points into the message, its envelope `v` and `memory`. */
void rule_message_read(const struct message_new *m, const struct envelope *v, int64_t now,
                       struct buf *memory, struct message_fields *ret);

struct changed_message {
    struct message_new message;
    char *memory;
};

/* Runs the rule's action on a message with these fields. Returns NULL and sets *ret_error to a static text if it fails. The
 * payload is borrowed. Adds its cost to *steps. */
struct changed_message *rule_message_change(const struct compiled_rule *rule,
                                            const struct message_new *m, const struct envelope *v,
                                            const struct message_fields *fields, uint64_t *steps,
                                            const char **ret_error);
void changed_message_free(struct changed_message *c); /* accepts NULL */
