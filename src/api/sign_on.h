/* Authenticates a person by the headers of a single sign-on proxy (service/sso.h). Each request is judged alone,
 * because one connection of the proxy carries the requests of many people. Loop thread. */
#pragma once

#include "api/front.h"

struct sign_on {
    struct principal principal; /* PRINCIPAL_NONE unless the headers were accepted */
    /* 400 or 403 if the headers were refused. With 0, other credentials may still apply. */
    unsigned status;
    char error[400]; /* empty if the headers were accepted or absent */
};

void sign_on_authenticate(struct service *s, const struct connection *k, const struct request *r,
                          struct sign_on *ret);
