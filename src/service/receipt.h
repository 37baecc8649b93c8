/* The receipt: what a claim gives, and settling asks for, so that only who holds a message settles it. A
 * message is handed out anew with a new one. As text it is "ID-LEASE", followed by
 * "-GENERATION" after a restore (model/log_identity.h). Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define RECEIPT_NONE UINT32_MAX /* no message's lease: the engine finds it stale */

/* The lease in a receipt of the message `id`; RECEIPT_NONE when it is malformed or another message's. */
uint32_t receipt_read(struct span text, uint64_t id, uint32_t *ret_generation);
/* Reads the token of any protocol: a receipt, or one with two more fields before the generation, which
 * are ignored. False if it is malformed. */
bool receipt_read_any(struct span text, uint64_t *ret_id, uint32_t *ret_lease,
                      uint32_t *ret_generation);
/* Appends a receipt. */
void receipt_write(uint64_t id, uint32_t lease, uint32_t generation, struct buf *out);

/* The generation suffix, for other forms of token. receipt_take_generation removes it from a token
 * that otherwise has `fields` dash-separated fields, and returns 0 if there is no valid one. */
uint32_t receipt_take_generation(struct span *text, unsigned fields);
void receipt_add_generation(uint32_t generation, struct buf *out);
