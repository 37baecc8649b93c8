/* What the commands that take a uid share. */
#pragma once

#include "cli/remote.h"

/* -1 if the uid is valid. Otherwise reports the error of the argument `name`, and returns the exit code. */
int uid_check_argument(const struct cli *cli, const char *name, const char *uid);
/* Begins the path "/queues/QUEUE/uids/UID". */
void uid_begin_request(struct remote *r, const char *queue, const char *uid);
