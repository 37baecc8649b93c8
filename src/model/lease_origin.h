/* The part of a lease token that says which log has granted it (src/backup/README.md#log-identity). Ids and delivery numbers alone repeat
 * on other servers, and after a restore. */
#pragma once

#include <stdint.h>

/* So many bits are unused in a Service Bus lock token. */
#define LOG_TAG_BITS 20
#define LOG_TAG_MAX ((UINT32_C(1) << LOG_TAG_BITS) - 1)

struct lease_origin {
    uint32_t log_tag;    /* derived from the log's id; 0 in the tokens of releases up to 0.10 */
    uint32_t generation; /* as in struct log_identity */
};
