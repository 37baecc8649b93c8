/* How errors look in the API: problems (RFC 9457). Loop thread. */
#pragma once

#include "base/json.h"
#include "http/response.h"
#include "model/fields.h"

/* Replaces what was written by a problem (RFC 9457); the detail is one sentence without a period.
 */
void reply_problem(struct reply *r, unsigned status, const char *title, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for an error of the engine. */
void reply_error(struct reply *r, enum err e);
/* 422 with what is wrong (at least one error). */
void reply_fields(struct reply *r, const struct field_errors *errors);

/* How an error of the engine looks. The one place that maps them. */
struct problem {
    unsigned status, retry_after_s;
    const char *title, *detail;
};
struct problem problem_of(enum err e);
/* {"status":...,"title":...,"detail":...} */
void problem_write(struct problem p, struct json_writer *w);
