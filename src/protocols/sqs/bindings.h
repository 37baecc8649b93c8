/* The two forms of a request and its reply: JSON 1.0, whose operation is in the header X-Amz-Target; and the Query
 * protocol, whose parameters are a form or a query, and whose replies are XML. Nothing else knows which one it was. */
#pragma once

#include "protocols/sqs/call.h"

/* True when the request is one for SQS, and not for Nixie's own API. */
bool wire_is_its(const struct request *r);
/* Sets is_xml, which says in what form a failure is told. */
void wire_choose(struct call *c);
/* Reads the operation and its members, which the caller frees; false: the call failed. */
bool wire_read(struct call *c, struct json **ret_in);
/* Begins the result; the operation says its members to c->out. */
void wire_begin(struct call *c, struct buf *body);
/* Ends the result, or tells the fault. */
void wire_end(struct call *c, struct reply *r);
