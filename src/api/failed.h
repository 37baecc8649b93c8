/* Requests that failed, for the server's own log (service/failures.h). Loop thread. */
#pragma once

#include "http/request.h"
#include "http/response.h"

struct api;
struct connection;
struct principal;

/* What was asked, and by whom, of a request that is answered when it is gone. */
struct asked {
    uint8_t what_bytes, user_bytes;
    char what[120], user[48];
};
void asked_keep(struct asked *a, const struct api *api, const struct principal *p,
                const struct request *r);

/* `asked` NULL: nobody knows. Why is what the reply says. */
void asked_tell_failed(const struct api *api, const struct connection *k, const struct asked *asked,
                       const struct reply *r);
