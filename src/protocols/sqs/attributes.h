/* Message attributes in requests and replies. */
#pragma once

#include "protocols/sqs/call.h"
#include "wire/sqs/attributes.h"

/* Those that an entry of the request sends. False: the call failed. In any case attributes_release. */
bool attributes_read(struct call *c, const struct json *entry, struct attributes *a);
/* Says them, and their MD5, when there are any. */
void attributes_answer(const struct attributes *a, struct answer *out);
void attributes_md5(const struct attributes *a, char ret[static 33]);
/* That of the system attributes, which is the trace's. */
void attributes_trace_md5(const struct attributes *a, char ret[static 33]);
