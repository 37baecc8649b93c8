/* A client of the server's Service Bus admin API. One thread. */
#pragma once

#include "cli/remote.h"
#include "wire/atom/xml.h"

struct admin_remote {
    struct remote remote;
    struct buf signature;    /* NUL-terminated, or empty */
    const struct xml *reply; /* of the last request, or NULL */
    struct arena arena;
    bool is_dry_run;     /* set by the owner: the server only validates each PUT */
    bool is_unvalidated; /* the credential did not permit one of those validations */
};

/* Without a token, it signs with the key in SERVICEBUS_CONNECTION_STRING, if there is one. */
void admin_remote_init(struct admin_remote *a, const struct cli *cli);
void admin_remote_release(struct admin_remote *a);

/* Starts a request for an entity, or for one of its rules. The caller may append a description to remote.body. */
void admin_remote_begin(struct admin_remote *a, struct span path, struct span rule);
/* Sends a PUT if there is a description, else a GET. Returns -1 after success, and also if the server refused only this
 * entity. Otherwise prints the error and returns the exit code. */
int admin_remote_run(struct admin_remote *a);
/* After that result. A dry run that the server does not permit counts as accepted. */
bool admin_remote_is_success(const struct admin_remote *a);
