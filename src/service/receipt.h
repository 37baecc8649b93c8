/* The receipt: what a claim gives, and settling asks for, so that only who holds a message settles it. A
 * message is handed out anew with a new one. As text it is "ID-LEASE[-GENERATION][.LOG_TAG]"; a part of
 * the origin is left out if it is 0. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"
#include "model/lease_origin.h"

#define RECEIPT_BYTES_MAX 48
#define RECEIPT_NONE UINT32_MAX /* no message's lease: the engine finds it stale */

/* The lease in a receipt of the message `id`; RECEIPT_NONE when it is malformed or another message's. */
uint32_t receipt_read(struct span text, uint64_t id, struct lease_origin *ret_origin);
/* Reads the token of any protocol: a receipt, or one with two more fields before the origin, which
 * are ignored. False if it is malformed. */
bool receipt_read_any(struct span text, uint64_t *ret_id, uint32_t *ret_lease,
                      struct lease_origin *ret_origin);
/* Appends a receipt. */
void receipt_write(uint64_t id, uint32_t lease, struct lease_origin origin, struct buf *out);

/* The origin as a suffix, for other forms of token. receipt_take_origin removes it from a token that
 * otherwise has `fields` dash-separated fields. A malformed part stays in the text. */
struct lease_origin receipt_take_origin(struct span *text, unsigned fields);
void receipt_add_origin(struct lease_origin origin, struct buf *out);
