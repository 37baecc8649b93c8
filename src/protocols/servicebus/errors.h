/* The error conditions by which the SDKs decide whether to retry. Pure functions; any thread. */
#pragma once

#include "net/refusals.h"
#include "wire/amqp1/frame.h"

enum sb_condition {
    SB_OK,
    SB_SERVER_BUSY,
    SB_TIMEOUT,
    SB_INTERNAL_ERROR,
    SB_DETACH_FORCED,
    SB_QUOTA_EXCEEDED,
    SB_MESSAGE_TOO_LARGE,
    SB_NOT_ALLOWED,
    SB_NOT_FOUND,
    SB_UNAUTHORIZED,
    SB_MESSAGE_LOCK_LOST,
    SB_SESSION_LOCK_LOST,
    SB_SESSION_CANNOT_BE_LOCKED,
    SB_ENTITY_DISABLED,
    SB_ENTITY_EXISTS,
    SB_MESSAGE_NOT_FOUND,
    SB_ARGUMENT_ERROR,
    SB_ARGUMENT_OUT_OF_RANGE,
    SB_NOT_IMPLEMENTED,
    SB_DECODE_ERROR,
    SB_UNKNOWN_TRANSACTION,
    SB_UNCACHED, /* not sent: the request is postponed */
};

/* Zeroed, it is no error. The description fits the smallest frame that a client may announce. */
struct sb_error {
    enum sb_condition condition;
    char description[384];
    bool is_at_limit; /* of the server */
    enum server_limit limit;
};

/* Call it after sb_fail. Returns false. */
bool sb_error_set_limit(struct sb_error *error, enum server_limit limit);
/* Counts it if it is a refusal at a limit of the server. */
void sb_error_note_refusal(const struct sb_error *error, struct loop *loop, const char *peer);

/* Arguments for "%.*s". */
#define SB_TEXT(s) (int)(s).n, (s).n > 0 ? (const char *)(s).p : ""

/* These set the error and return false. Invalid UTF-8 in the description is replaced. */
bool sb_fail(struct sb_error *error, enum sb_condition condition, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool sb_fail_not_found(struct sb_error *error, struct span entity);
/* True, and no error is set, if `e` is OK. ERR_NO_MESSAGE counts as a lost lock. */
bool sb_check(struct sb_error *error, enum err e, struct span entity);
/* The same for the result of a prefetch. */
bool sb_check_cached(struct sb_error *error, bool is_cached);

/* Spans point into the error. */
struct amqp1_error sb_error_to_amqp(const struct sb_error *error);
/* The status code of a reply from a node, or of the admin API. */
int sb_error_status(const struct sb_error *error);
