/* Reads and changes a message's envelope and the headers in it. */
#pragma once

#include "engine/store/context.h"
#include "model/metadata/envelope.h"

/* The headers as a JSON object, or empty. A message from a source stores them only in its envelope; they are then
 * converted, and valid until the next call. */
struct span message_headers(struct engine *e, const struct record_message *m);
/* The same, converted into `storage`. Any thread. */
struct span view_headers(const struct message_view *m, struct buf *storage);
/* A copy gets other headers (a JSON object as text, or empty): in its properties, too, where all else
 * stays as the client wrote it. A changed header keeps its type if the value fits it, and its old value is dropped from the
 * native part. */
void change_headers(struct engine *e, struct record_message *m, struct span headers);
/* Replaces the envelope, which is then valid until the next change. `v` may point into the former one. */
void change_envelope(struct engine *e, struct record_message *m, const struct envelope *v);
/* Replaces the properties, except the delivery mode, and the headers with those of a valid property list. The JSON headers are
 * valid until the next call of message_headers. */
void change_properties(struct engine *e, struct record_message *m, struct span list);
/* Replaces the payload of a copy, which is then no longer null. */
void change_payload(struct engine *e, struct record_message *m, struct span payload);
/* What is sent again to a queue has the exchange and keys of its own publishing, not those that it was
 * dead-lettered with: its consumer knows it by them. They are those of its first death, or of its first in `queue`, an unscoped
 * name that may be empty. */
void restore_publishing(struct engine *e, struct record_message *m, struct span queue);

/* A search for deadlines reads a larger payload only if it begins like a task. */
#define DEADLINE_PAYLOAD_MAX ((size_t)64 * 1024)

/* True if the message is a task with a deadline (model/dialect/task_limit.h). Its payload may be unread. */
bool message_has_deadline(struct engine *e, const struct record_message *m);
/* False if remove_task_limit would not change the letter, whose record `head` lacks its large payload. Overwrites e->message. */
bool letter_may_have_task_limit(struct engine *e, const struct slot *s, const struct queue *to,
                                const struct record_message *head);
/* Removes the deadline or retry count from `m`, which is the letter `s` or its edited copy, unless a source sends it. `to` is NULL if it is resent
 * where it is stored. False if nothing has changed. The new text is valid until the next call. */
bool remove_task_limit(struct engine *e, const struct slot *s, const struct queue *to,
                       bool keeps_retry_count, struct record_message *m);

/* Removes the message's x-death history. False if it has none. */
bool forget_deaths(struct engine *e, struct record_message *m);
