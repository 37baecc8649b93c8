/* Hides copies of the values that a mask hid, in the other parts of a message (src/service/README.md#redaction).
 * reader_open calls it. Pure functions; any thread. */
#pragma once

#include "base/redact.h"
#include "model/content/mask.h"
#include "model/message.h"

/* Starts as zeros. */
struct quotes {
    struct redactor hidden;
    bool has_mask, hides_errors;
    bool
        is_incomplete; /* the mask hid content that was not inspected, so `hidden` lacks its values */
    bool
        is_unread; /* also incomplete: not even words were collected, so any text may repeat a value */
    struct buf headers, envelope, provenance, failure[4];
};

void quotes_release(struct quotes *q);

/* Masks the headers, key, envelope, provenance and error of `m`, after its payload and headers were masked by path. If that changed
 * the headers, `original_headers` are the former ones. The new texts are valid until the release. True if it hid anything. */
bool quotes_hide_in_message(struct quotes *q, const struct mask *mask, struct message_view *m,
                            struct span original_headers);

struct failure_texts {
    struct span *error_class, *error, *detail, *fingerprint;
    bool is_for_cause; /* the entry `error` then leaves the fingerprint, which selects the cause */
};

/* Masks one failure of the message. The new texts are valid until the next call. True if it hid anything. */
bool quotes_hide_in_failure(struct quotes *q, struct failure_texts texts);

/* True for a text such as "java.io.IOException" or "Http503", which is shown even if the hidden values are unknown. */
bool quotes_is_class_name(struct span text);
