/* Reads the issues that a validation error of pydantic 1 or 2, FastAPI or Zod lists. The text may have been cut, masked or indented, so
 * it is not parsed as JSON. Time is linear. Private to diagnosis/fingerprint. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

enum path_syntax {
    PATH_DOTTED, /* lines.0.quantity */
    PATH_ARROWS, /* lines -> 0 -> quantity */
    PATH_ARRAY,  /* "lines", 0, "quantity" */
};

struct issue_path {
    enum path_syntax syntax;
    struct span text;
};

/* Removes the first name or index, and returns it without quotes. False at the end. */
bool issue_path_next(struct issue_path *path, struct span *ret_segment);

struct issue {
    struct issue_path path;
    struct span unknown_key; /* Zod lists these beside the path; or empty */
    struct span code, message;
    unsigned option; /* the member of a Zod union that has this issue, from 1; or 0 */
};

struct issue_list {
    struct span prefix; /* the application's text before the list */
    struct span model;  /* the class that pydantic names, or empty */
};

/* Calls `visit` for each complete issue. All spans point into `message`. For any other message, there is no call. */
struct issue_list issue_list_read(struct span message,
                                  void (*visit)(void *ctx, const struct issue *issue), void *ctx);
