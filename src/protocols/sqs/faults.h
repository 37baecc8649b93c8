/* The errors of Amazon SQS: one table for both bindings. Pure functions. */
#pragma once

#include "base/err.h"

#include <stdbool.h>

enum fault {
    FAULT_NONE,
    FAULT_ACCESS_DENIED,
    FAULT_BATCH_ENTRY_IDS_NOT_DISTINCT,
    FAULT_BATCH_REQUEST_TOO_LONG,
    FAULT_EMPTY_BATCH_REQUEST,
    FAULT_EMPTY_VALUE,
    FAULT_INCOMPLETE_SIGNATURE,
    FAULT_INTERNAL,
    FAULT_INVALID_ACTION,
    FAULT_INVALID_ATTRIBUTE_NAME,
    FAULT_INVALID_ATTRIBUTE_VALUE,
    FAULT_INVALID_BATCH_ENTRY_ID,
    FAULT_INVALID_MESSAGE_CONTENTS,
    FAULT_INVALID_PARAMETER,
    FAULT_INVALID_TOKEN,
    FAULT_MALFORMED_QUERY,
    FAULT_MESSAGE_NOT_INFLIGHT,
    FAULT_MISSING_PARAMETER,
    FAULT_MISSING_TOKEN,
    FAULT_OVER_LIMIT,
    FAULT_QUEUE_DOES_NOT_EXIST,
    FAULT_QUEUE_NAME_EXISTS,
    FAULT_RECEIPT_HANDLE_IS_INVALID,
    FAULT_REQUEST_EXPIRED,
    FAULT_RESOURCE_NOT_FOUND,
    FAULT_SERIALIZATION,
    FAULT_SIGNATURE_DOES_NOT_MATCH,
    FAULT_TOO_MANY_ENTRIES,
    FAULT_UNAVAILABLE,
    FAULT_UNKNOWN_OPERATION,
    FAULT_UNSUPPORTED,
    FAULT_COUNT,
};

struct fault_form {
    const char *shape; /* in JSON: "QueueDoesNotExist" */
    const char *code;  /* in XML, and in JSON's header x-amzn-query-error */
    unsigned status;
    bool is_modelled; /* part of the service's model; else common to all services of AWS */
    const char *text; /* where nobody says more */
};

const struct fault_form *fault_form(enum fault f);
bool fault_is_refusal(enum fault f); /* of somebody who could not say who they are */
bool fault_is_ours(enum fault f);    /* the server's, not the sender's: clients try again */
/* Of what the engine says. */
enum fault fault_of(enum err e);
