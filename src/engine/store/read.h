/* Reads messages, their events and key states from the log. No read fails (damage.h). */
#pragma once

#include "engine/store/context.h"

/* Decodes the event of a state, run or history record, and its size as a record of its own. */
enum err event_of_record(const struct log_record *r, struct record_event *ret,
                         size_t *ret_bytes) MUST_CHECK;
/* Reads a line of a story; spans are good until the next read into the same buffer. The record's
 * bytes come from its header. False if it is damaged: *ret is then a placeholder (engine/store/damage.h). */
bool read_event(struct engine *e, uint64_t position, struct buf *into, struct record_event *ret,
                size_t *ret_bytes);
/* The claim of the attempt that the line there (0 = none) tells of: that line, or one before it. Without an event when
 * there is none. */
struct record_event read_claim(struct engine *e, uint64_t position, struct buf *into);

/* Reads a message's whole image. If it is damaged, these functions return a placeholder with `damaged_at` set. */
void read_message(struct engine *e, const struct slot *s, struct buf *into,
                  struct record_message *ret);
/* The same but for a payload of more bytes than that, whose p is NULL then. */
void read_message_but(struct engine *e, const struct slot *s, size_t payload_most, struct buf *into,
                      struct record_message *ret);
/* The same for whoever does not look at the payload: it may be there or not. */
void read_message_head(struct engine *e, const struct slot *s, struct buf *into,
                       struct record_message *ret);
/* A rewritten message replaces the records from which its due time follows. 0 if it has never been delivered. */
int64_t due_at_to_store(const struct engine *e, const struct slot *s);
/* Reads enough to write the message again: a shared payload is left unread. */
void read_message_to_rewrite(struct engine *e, const struct slot *s, struct buf *into,
                             struct record_message *ret);

/* False if the record is damaged. The state is then empty, and its `queue` is 0 unless the key is still known. */
bool read_key_state(struct engine *e, const struct key_entry *k, struct record_key_state *ret);

/* The parts of a view that come from the log. Any thread. */
void view_set_record(struct message_view *v, const struct record_message *m);
void view_set_error(struct message_view *v, const struct record_event *ev);
