/* Reads the failure from which a message's cause is derived. */
#pragma once

#include "engine/store/context.h"

/* The failure that a consumer wrote into the headers when it published the message again. Sets only the texts, in e->facts. */
void read_header_failure(struct engine *e, const struct slot *s, struct record_event *ret);
/* The last failure in the message's history, or else that of its headers. It says more about the cause than an expiry does. */
struct record_event read_last_failure(struct engine *e, const struct slot *s);
/* The facts with the reason for which the message became a dead letter. */
struct failure_facts facts_with_stored_reason(const struct engine *e, const struct slot *s,
                                              struct failure_facts facts);

/* The facts of a dead letter's death, as far as they are stored, and its last failure. */
struct failure_facts letter_facts(struct engine *e, const struct slot *s,
                                  struct record_event *ret_failure);

struct failure_facts facts_of_failure(const struct engine *e, const struct slot *s,
                                      const struct record_event *ev, enum reason reason);
/* The text of a rejection without an error is not part of the cause. */
struct failure_facts facts_without_placeholder(struct failure_facts facts);
