/* The page of `nixie group`, as text and as JSON. */
#pragma once

#include "base/json.h"
#include "cli/context.h"

/* The server's replies. Each but `group` is NULL if it was not requested, or is not available. */
struct group_page {
    const char *key;
    struct json *group;
    struct json *letters;           /* the newest ones */
    struct json *newest;            /* the newest letter, or else a retrying message */
    struct json *queue;             /* in which `newest` failed */
    struct json *source;            /* that has collected `newest` */
    struct json *comparison;        /* with succeeded messages */
    struct json *recent_comparison; /* of the recent letters with the earlier ones */
};

/* Returns the exit code. */
int group_page_print(const struct cli *cli, const struct group_page *p);
void group_page_release(struct group_page *p);
