#pragma once

#include "engine/store/context.h"

/* The named queue's message, or ERR_NO_QUEUE, ERR_NO_MESSAGE. */
enum err find_message(const struct engine *e, struct span queue, uint64_t id,
                      uint32_t *ret_slot) MUST_CHECK;

/* The same; ERR_WRONG_STATE when it is in another state. */
enum err find_message_in(const struct engine *e, struct span queue, uint64_t id, enum state state,
                         uint32_t *ret_slot) MUST_CHECK;

/* The same of a letter, dead or moved there. */
enum err find_letter(const struct engine *e, struct span queue, uint64_t id,
                     uint32_t *ret_slot) MUST_CHECK;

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
/* Reads enough to write the message again: a shared payload is left unread. */
void read_message_to_rewrite(struct engine *e, const struct slot *s, struct buf *into,
                             struct record_message *ret);

/* Cut to what is kept. */
struct act act_cut(const struct act *act);
