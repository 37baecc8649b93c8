#include "protocols/sqs/faults.h"

#include <stddef.h>

#define SQS(name) "AWS.SimpleQueueService." name

static const struct fault_form forms[FAULT_COUNT] = {
    [FAULT_ACCESS_DENIED] = {"AccessDeniedException", "AccessDenied", 403, false,
                             "Access to the resource is denied."},
    [FAULT_BATCH_ENTRY_IDS_NOT_DISTINCT] = {"BatchEntryIdsNotDistinct",
                                            SQS("BatchEntryIdsNotDistinct"), 400, true, NULL},
    [FAULT_BATCH_REQUEST_TOO_LONG] = {"BatchRequestTooLong", SQS("BatchRequestTooLong"), 400, true,
                                      NULL},
    [FAULT_EMPTY_BATCH_REQUEST] = {"EmptyBatchRequest", SQS("EmptyBatchRequest"), 400, true, NULL},
    [FAULT_EMPTY_VALUE] = {"EmptyValue", "EmptyValue", 400, false, NULL},
    [FAULT_INCOMPLETE_SIGNATURE] = {"IncompleteSignature", "IncompleteSignature", 400, false, NULL},
    [FAULT_INTERNAL] = {"InternalFailure", "InternalFailure", 500, false,
                        "The server could not do this."},
    [FAULT_INVALID_ACTION] = {"InvalidAction", "InvalidAction", 400, false, NULL},
    [FAULT_INVALID_ATTRIBUTE_NAME] = {"InvalidAttributeName", "InvalidAttributeName", 400, true,
                                      NULL},
    [FAULT_INVALID_ATTRIBUTE_VALUE] = {"InvalidAttributeValue", "InvalidAttributeValue", 400, true,
                                       NULL},
    [FAULT_INVALID_BATCH_ENTRY_ID] = {"InvalidBatchEntryId", SQS("InvalidBatchEntryId"), 400, true,
                                      "A batch entry id can only contain alphanumeric characters, "
                                      "hyphens and underscores. It can be at most 80 letters "
                                      "long."},
    [FAULT_INVALID_MESSAGE_CONTENTS] = {"InvalidMessageContents", "InvalidMessageContents", 400,
                                        true,
                                        "Invalid characters found. Valid unicode characters are "
                                        "#x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | "
                                        "#x10000 to #x10FFFF"},
    [FAULT_INVALID_PARAMETER] = {"InvalidParameterValueException", "InvalidParameterValue", 400,
                                 false, NULL},
    [FAULT_INVALID_TOKEN] = {"InvalidClientTokenId", "InvalidClientTokenId", 403, false,
                             "The security token included in the request is invalid."},
    [FAULT_MALFORMED_QUERY] = {"MalformedQueryString", "MalformedQueryString", 404, false,
                               "The query string contains a syntax error."},
    [FAULT_MESSAGE_NOT_INFLIGHT] = {"MessageNotInflight", SQS("MessageNotInflight"), 400, true,
                                    "The message referred to isn't in flight."},
    [FAULT_MISSING_PARAMETER] = {"MissingRequiredParameterException", "MissingParameter", 400,
                                 false, NULL},
    [FAULT_MISSING_TOKEN] = {"MissingAuthenticationToken", "MissingAuthenticationToken", 403, false,
                             "Request is missing Authentication Token: it must be signed."},
    [FAULT_OVER_LIMIT] = {"OverLimit", "OverLimit", 403, true, NULL},
    [FAULT_QUEUE_DOES_NOT_EXIST] = {"QueueDoesNotExist", SQS("NonExistentQueue"), 400, true,
                                    "The specified queue does not exist."},
    [FAULT_QUEUE_NAME_EXISTS] = {"QueueNameExists", "QueueAlreadyExists", 400, true, NULL},
    [FAULT_RECEIPT_HANDLE_IS_INVALID] = {"ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 400,
                                         true, NULL},
    [FAULT_REQUEST_EXPIRED] = {"RequestExpired", "RequestExpired", 400, false, NULL},
    [FAULT_RESOURCE_NOT_FOUND] = {"ResourceNotFoundException", "ResourceNotFoundException", 404,
                                  true, NULL},
    [FAULT_SERIALIZATION] = {"SerializationException", "SerializationException", 400, false, NULL},
    [FAULT_SIGNATURE_DOES_NOT_MATCH] =
        {"SignatureDoesNotMatch", "SignatureDoesNotMatch", 403, false,
         "The request signature we calculated does not match the signature you provided. Check "
         "your AWS Secret Access Key and signing method. Consult the service documentation for "
         "details."},
    [FAULT_TOO_MANY_ENTRIES] = {"TooManyEntriesInBatchRequest", SQS("TooManyEntriesInBatchRequest"),
                                400, true, NULL},
    [FAULT_UNAVAILABLE] = {"ServiceUnavailable", "ServiceUnavailable", 503, false,
                           "The request has failed due to a temporary failure of the server."},
    [FAULT_UNKNOWN_OPERATION] = {"UnknownOperationException", "InvalidAction", 400, false, NULL},
    [FAULT_UNSUPPORTED] = {"UnsupportedOperation", SQS("UnsupportedOperation"), 400, true, NULL},
};

const struct fault_form *fault_form(enum fault f) {
    return &forms[f];
}

bool fault_is_refusal(enum fault f) {
    return f == FAULT_INVALID_TOKEN || f == FAULT_MISSING_TOKEN ||
           f == FAULT_INCOMPLETE_SIGNATURE || f == FAULT_SIGNATURE_DOES_NOT_MATCH;
}

bool fault_is_ours(enum fault f) {
    return forms[f].status >= 500;
}

enum fault fault_of(enum err e) {
    switch (e) {
    case OK:
        return FAULT_NONE;
    case ERR_NO_QUEUE:
        return FAULT_QUEUE_DOES_NOT_EXIST;
    case ERR_QUEUE_FULL:
    case ERR_TOO_MANY_QUEUES:
    case ERR_TOO_MANY_JOBS:
        return FAULT_OVER_LIMIT;
    case ERR_DISK_FULL:
    case ERR_MEMORY_FULL:
    case ERR_OLD_NODE:
    case ERR_UNCACHED:
        return FAULT_UNAVAILABLE;
    case ERR_INVALID:
    case ERR_TOO_LARGE:
    case ERR_TARGET_CYCLE:
    case ERR_TARGET_REFUSED:
    case ERR_PUSH_QUEUE:
    case ERR_NOT_EMPTY:
        return FAULT_INVALID_PARAMETER;
    case ERR_NO_MESSAGE:
    case ERR_WRONG_STATE:
    case ERR_STALE_LEASE:
        return FAULT_MESSAGE_NOT_INFLIGHT;
    case ERR_NO_GROUP:
    case ERR_NO_JOB:
    case ERR_REDRIVE_LIMIT:
    case ERR_NO_VHOST:
    case ERR_NO_EXCHANGE:
    case ERR_NO_POLICY:
    case ERR_IN_USE:
    case ERR_REFUSED:
    case ERR_TOO_MANY_EXCHANGES:
    case ERR_TOO_MANY_BINDINGS:
    case ERR_TOO_MANY_KEYS:
    case ERR_EDITED:
    case ERR_NO_HOME:
    case ERR_IO:
    case ERR_CORRUPT:
    case ERR_LOCKED:
    case ERR_VERSION:
        return FAULT_INTERNAL;
    }
    return FAULT_INTERNAL;
}
