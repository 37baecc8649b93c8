/* Amazon SQS, a front end over HTTP that shares the port of Nixie's own API. It decides nothing about queues:
 * docs/protocols/sqs.md says what its words are here. Loop thread.
 *
 *     request -> handler.c -> json.c or form.c (what came, as one tree of members) -> operations.c (the table)
 *         -> an operation (queues.c, tags.c, ...) -> answer.c (the same result in JSON or XML) or faults.c (the table) */
#pragma once

#include "service/front.h"

extern const struct front sqs_front;

struct reply;
struct request;

/* For a standby without a leader: answers ServiceUnavailable. Returns false if the request is not for SQS. */
bool sqs_reply_unavailable(const struct request *request, struct reply *reply);
