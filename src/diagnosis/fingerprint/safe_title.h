/* The words of a failure's title that quote no value of its message (src/alerts/README.md#values). Pure functions; any thread. */
#pragma once

#include "diagnosis/fingerprint/cause.h"
#include "model/content/reader.h"

struct failed_message {
    struct message_reader *reader; /* opened without a mask */
    struct span key, envelope;
    const struct mask *mapped; /* names the places from which a mapping reads errors */
};

/* Replaces `out` with the title of this one failure, without the values of its message. `cause` was read from `facts`. */
void safe_title_write(const struct failed_message *m, const struct failure_facts *facts,
                      const struct failure_cause *cause, struct buf *out);
