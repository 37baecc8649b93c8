/* The attributes that describe a dead letter to its consumers. Filters, rules and deliveries all take them from here
 * (src/engine/delivery/dead_letters/README.md#attributes). Pure functions; any thread. */
#pragma once

#include "model/message.h"

#define DEATH_ATTRIBUTE_PREFIX "CloudPubSubDeadLetterSource"

struct death_info {
    struct span queue; /* scoped; where it died last */
    enum reason reason;
    struct span error_class, error, detail;
    uint32_t attempts;
    int64_t published_at;
};

struct death_info death_info_of(const struct message_view *m);
/* Deliveries that were repeated because of another message do not count towards max_retries. */
uint32_t death_attempts(enum reason reason, uint8_t max_retries, uint32_t deliveries);

/* Both append strings to a header list (model/metadata/value.h). */
/* DeadLetterReason and DeadLetterErrorDescription, unless they are empty. */
void death_add_reason(const struct death_info *d, struct buf *list);
/* The four attributes with DEATH_ATTRIBUTE_PREFIX. `root` is the project that stands for the vhost "/". */
void death_add_source(const struct death_info *d, struct span root, struct buf *list);

/* The id that Pub/Sub subscribers see, or 0 if the message is no dead letter from another queue. They detect duplicates by
 * id, so each failure of a message needs its own. It is above every id that the engine assigns. */
uint64_t death_message_id(const struct message_view *m);
/* 0 if the text is no such id. */
uint64_t death_message_id_parse(struct span text);
