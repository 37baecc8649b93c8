#include "protocols/servicebus/errors.h"

#include <stdarg.h>
#include <stdio.h>

static const struct {
    const char *symbol;
    int status;
} conditions[] = {
    [SB_OK] = {"", 200},
    [SB_SERVER_BUSY] = {"com.microsoft:server-busy", 503},
    [SB_TIMEOUT] = {"com.microsoft:timeout", 408},
    [SB_INTERNAL_ERROR] = {"amqp:internal-error", 500},
    [SB_DETACH_FORCED] = {"amqp:link:detach-forced", 500},
    [SB_QUOTA_EXCEEDED] = {"amqp:resource-limit-exceeded", 403},
    [SB_MESSAGE_TOO_LARGE] = {"amqp:link:message-size-exceeded", 403},
    [SB_NOT_ALLOWED] = {"amqp:not-allowed", 400},
    [SB_NOT_FOUND] = {"amqp:not-found", 404},
    [SB_UNAUTHORIZED] = {"amqp:unauthorized-access", 401},
    [SB_MESSAGE_LOCK_LOST] = {"com.microsoft:message-lock-lost", 410},
    [SB_SESSION_LOCK_LOST] = {"com.microsoft:session-lock-lost", 410},
    [SB_SESSION_CANNOT_BE_LOCKED] = {"com.microsoft:session-cannot-be-locked", 410},
    [SB_ENTITY_DISABLED] = {"com.microsoft:entity-disabled", 400},
    [SB_ENTITY_EXISTS] = {"com.microsoft:entity-already-exists", 409},
    [SB_MESSAGE_NOT_FOUND] = {"com.microsoft:message-not-found", 404},
    [SB_ARGUMENT_ERROR] = {"com.microsoft:argument-error", 400},
    [SB_ARGUMENT_OUT_OF_RANGE] = {"com.microsoft:argument-out-of-range", 400},
    [SB_NOT_IMPLEMENTED] = {"amqp:not-implemented", 501},
    [SB_DECODE_ERROR] = {"amqp:decode-error", 400},
    [SB_UNKNOWN_TRANSACTION] = {"amqp:transaction:unknown-id", 400},
    [SB_UNCACHED] = {"com.microsoft:server-busy", 503},
};

bool sb_fail(struct sb_error *error, enum sb_condition condition, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(error->description, sizeof error->description, format, arguments);
    va_end(arguments);
    error->condition = condition;
    error->is_at_limit = false;
    if (!span_is_utf8(span_str(error->description)))
        for (char *c = error->description; *c != '\0'; c++)
            if (*c & 0x80)
                *c = '?';
    return false;
}

/* The JavaScript and Java SDKs match this sentence. */
bool sb_fail_not_found(struct sb_error *error, struct span entity) {
    return sb_fail(error, SB_NOT_FOUND, "The messaging entity '%.*s' could not be found.",
                   SB_TEXT(span_cut_utf8(entity, 300)));
}

bool sb_check_cached(struct sb_error *error, bool is_cached) {
    return is_cached || sb_check(error, ERR_UNCACHED, span_of(NULL, 0));
}

static enum sb_condition condition_of(enum err e) {
    switch (e) {
    case OK:
        return SB_OK;
    case ERR_INVALID:
        return SB_ARGUMENT_ERROR;
    case ERR_TOO_LARGE:
        return SB_MESSAGE_TOO_LARGE;
    case ERR_NO_QUEUE:
    case ERR_NO_VHOST:
    case ERR_NO_EXCHANGE:
    case ERR_NO_GROUP:
    case ERR_NO_JOB:
    case ERR_NO_POLICY:
    case ERR_NO_HOME:
        return SB_NOT_FOUND;
    case ERR_NO_MESSAGE:
    case ERR_WRONG_STATE:
    case ERR_STALE_LEASE:
        return SB_MESSAGE_LOCK_LOST;
    case ERR_QUEUE_FULL:
    case ERR_TOO_MANY_QUEUES:
    case ERR_TOO_MANY_JOBS:
    case ERR_TOO_MANY_EXCHANGES:
    case ERR_TOO_MANY_BINDINGS:
    case ERR_TOO_MANY_KEYS:
        return SB_QUOTA_EXCEEDED;
    case ERR_NOT_EMPTY:
    case ERR_REDRIVE_LIMIT:
    case ERR_TARGET_CYCLE:
    case ERR_TARGET_REFUSED:
    case ERR_IN_USE:
    case ERR_REFUSED:
    case ERR_EDITED:
    case ERR_PUSH_QUEUE:
        return SB_NOT_ALLOWED;
    case ERR_DISK_FULL:
    case ERR_MEMORY_FULL:
    case ERR_OLD_NODE:
        return SB_SERVER_BUSY;
    case ERR_UNCACHED:
        return SB_UNCACHED;
    case ERR_IO:
    case ERR_CORRUPT:
    case ERR_LOCKED:
    case ERR_VERSION:
        break;
    }
    return SB_INTERNAL_ERROR;
}

bool sb_check(struct sb_error *error, enum err e, struct span entity) {
    enum sb_condition condition = condition_of(e);
    if (condition == SB_OK)
        return true;
    if (condition == SB_NOT_FOUND)
        return sb_fail_not_found(error, entity);
    if (condition == SB_MESSAGE_LOCK_LOST)
        return sb_fail(
            error, condition,
            "The lock supplied is invalid: it has expired, or the message was already settled.");
    sb_fail(error, condition, "The operation on '%.*s' failed: %s.", SB_TEXT(entity), err_text(e));
    error->is_at_limit = server_limit_of(e, &error->limit);
    return false;
}

bool sb_error_set_limit(struct sb_error *error, enum server_limit limit) {
    error->is_at_limit = true;
    error->limit = limit;
    return false;
}

void sb_error_note_refusal(const struct sb_error *error, struct loop *loop, const char *peer) {
    if (error->is_at_limit)
        refusal_note(loop, error->limit, peer);
}

struct amqp1_error sb_error_to_amqp(const struct sb_error *error) {
    return (struct amqp1_error){.condition = span_str(conditions[error->condition].symbol),
                                .description = span_str(error->description)};
}

int sb_error_status(const struct sb_error *error) {
    return conditions[error->condition].status;
}
