/* Reduces a validation error to its distinct paths, without indexes, and their codes. Part of the version 3 keys; private to
 * diagnosis/fingerprint. Pure functions; any thread. */
#pragma once

#include "diagnosis/fingerprint/fingerprint.h"

struct validation {
    uint64_t hash; /* of the model, the paths and the codes */
    /* "Order: lines.quantity (int_from_float), email (missing)", with placeholders for the values that no title may show. */
    struct span summary;
    /* What the application wrote: the text before the list, and the messages of its own checks. */
    struct span free_text;
    uint8_t summary_bytes[FINGERPRINT_MESSAGE_MAX], free_text_bytes[FINGERPRINT_MESSAGE_MAX];
};

/* False for any other message. The result points into itself. */
bool validation_reduce(struct span message, struct validation *ret);

/* For a message that validation_reduce refuses: a hash of the first path that it seems to list, without indexes and IDs, or 0. */
uint64_t validation_hash_field(struct span message);
