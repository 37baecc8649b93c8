/* Interprets the answer to a failed HTTP request: its text, its Retry-After, and whether it is a definite refusal
 * (src/outbound/README.md#pushback). It performs no I/O. Any thread. */
#pragma once

#include "base/arena.h"
#include "base/json.h"

#include <curl/curl.h>

#define ANSWER_WAIT_SECONDS_MAX 3600 /* a longer Retry-After is shortened */
#define ANSWER_TEXT_SIZE 320

/* Each is empty if the answer does not have it. */
struct answer_error {
    struct span code, message;
};

/* Reads the usual error documents. `json` is the parsed body, or NULL; the body is then read as XML, into the arena. */
struct answer_error answer_error_read(const struct json *json, struct span body,
                                      struct arena *arena);

struct answer_text {
    char text[ANSWER_TEXT_SIZE];
};

/* ": CODE: MESSAGE", or ": TEXT" for a plain body, as one line of UTF-8 to append to a status. May be empty. */
struct answer_text answer_quote(const struct json *json, struct span body);

/* The wait that a Retry-After value asks for at the time `now`. Returns 0 only for an invalid value: zero and past dates still
 * ask the caller to slow down. */
int64_t answer_parse_retry_after_seconds(const char *value, int64_t now);
/* The time in the Date header of a finished transfer, or 0. */
int64_t answer_date(CURL *curl);
/* The wait that a finished transfer with an error status asks for, or 0. */
int64_t answer_wait_ms(CURL *curl);

/* True if the server asks the caller to slow down. */
bool answer_is_throttling(long status, bool has_retry_after);
/* True if the request had no effect. After a timeout or a server error, that is unknown. */
bool answer_is_refusal(long status, bool has_retry_after);
