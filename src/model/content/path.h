/* The path language of masks, filters, `group_by` and patches (docs/guides/payloads.md#paths).
 *
 *   path = ( "payload" | "header" ) { "." step }
 *   step = name | "\"" JSON string "\"" | "**"
 *
 * Steps are matched while a JSON tree is descended. Several steps can be open at once, so the position
 * within a path is a set (struct path_state). Pure functions; any thread. */
#pragma once

#include "base/json.h"

#define PATH_LAMBDA_EVENT "requestPayload" /* a path also applies within this member of the root */
#define PATH_STEPS_MAX 64
#define PATH_EMBEDDED_MAX 4 /* JSON documents within strings, nested */

enum path_root { PATH_PAYLOAD, PATH_HEADER };

struct path_step {
    struct span name; /* without quotes and escapes */
    bool is_quoted;   /* it matches only that exact name */
};

struct path {
    enum path_root root;
    size_t count; /* 0: the whole payload */
    struct path_step steps[];
};

/* The caller frees the result with free(). Returns NULL and sets *ret_error if the text is no path. */
struct path *path_parse(struct span text, const char **ret_error);
/* Returns a new path without the white space around its unquoted names, or NULL if there is none. */
struct path *path_trim(const struct path *p);

/* These return an error message, or NULL. */
/* Requires the path of a value, which excludes the whole payload. */
const char *path_check(struct span text);
/* Refuses a partly quoted header name, which path_parse() takes literally. */
const char *path_check_quotes(const struct path *p);
/* Requires a path without the syntax of other path languages, with which a mask would hide nothing. */
const char *path_check_mask(struct span text);

struct path_state {
    uint64_t open; /* bit i: step i applies to the items of the current value */
    bool is_match; /* the path ends at the current value */
    bool is_root;
};

enum path_mode {
    PATH_EXACT,
    PATH_ANY_INDEX, /* an index selects every item, because an edit can shift items */
};

struct path_state path_begin(const struct path *p);
/* The state at item i of an array or object. */
struct path_state path_enter(const struct path *p, struct path_state at,
                             const struct json *container, size_t i, enum path_mode mode);

enum path_visit {
    PATH_VISIT_MATCH,  /* the path ends at the value */
    PATH_VISIT_STRING, /* it has further steps, but the value is a string that holds no JSON */
};

/* Calls f for each value that the path reaches, in document order, also inside strings that hold JSON. A
 * value is valid only during the call. Stops and returns false when f does. */
bool path_each(const struct path *p, const struct json *root,
               bool (*f)(void *ctx, enum path_visit visit, const struct json *value), void *ctx);

/* True for the body of a Celery task: [args, kwargs, options]. */
bool path_is_celery_body(const struct json *root);
