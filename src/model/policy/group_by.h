/* The policy field `group_by`: a header or payload field whose value names a dead letter's cause. Pure
 * functions; any thread. */
#pragma once

#include "model/content/reader.h"
#include "model/fields.h"

#define GROUP_BY_BYTES_MAX 100

/* Accepts "header.NAME" and "payload.PATH". */
void group_by_check(const struct json *value, struct field_errors *errors);
bool group_by_needs_payload(struct span field);
/* Replaces `out` with "FIELD=VALUE", cut to LIMIT_FINGERPRINT. VALUE is the first string, number or
 * boolean at the path; false if there is none. `field` has passed group_by_check. */
bool group_by_fingerprint(struct span field, struct message_reader *r, struct buf *out);
