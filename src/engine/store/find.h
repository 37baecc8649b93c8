/* Finds a message of a queue by its id. */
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
