/* Web console sessions. A cookie holds its expiry and the id of a named token, if any, and is signed
 * with the server token. Only sign-outs are stored. Revoking a named token ends its sessions, and
 * replacing the server token ends all of them. Requires a server token. Loop thread. */
#pragma once

#include "service/principal.h"

struct session_cookie {
    char name[24]; /* differs by server token, because browsers share cookies between ports */
    char value[80];
};
#define SESSION_SECONDS (12 * 3600)

struct session_cookie session_begin(const struct service *s, const struct principal *p,
                                    int64_t now);
/* `cookies` is the Cookie header. Returns PRINCIPAL_NONE if it has no valid session. */
struct principal session_authenticate(struct service *s, struct span cookies, int64_t now);
