/* Request-response protocols, on the load generator of `nixie bench`. Each connection sends, receives and acknowledges in turn. */
#pragma once

#include "cli/bench/load.h"

enum step { STEP_SEND, STEP_RECEIVE, STEP_ACKNOWLEDGE };

struct turns {
    /* Appends the request of STEP_SEND. */
    void (*send)(struct buf *out);
    /* Handles the reply to `step` and appends the next step's request, if any. False if the reply is incomplete. */
    bool (*reply)(unsigned connection, enum step step, struct span bytes, struct buf *next);
};

/* Performs and reports a run. */
void turns_run(const struct turns *protocol);

/* Sends one request on a new connection, and reads until `is_complete` accepts the reply. */
void turns_request_once(struct span request, bool (*is_complete)(struct span reply));

/* False if the HTTP response is incomplete. Fails unless its status is 2xx. */
bool turns_http_body(struct span bytes, struct span *ret_body);

/* Finds the next JSON member `quoted_name` from *at, and receives its payload without scanning it. Returns the text before it. */
struct span turns_receive_json(struct span body, const char *quoted_name, size_t *at);
