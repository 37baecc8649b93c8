/* Decoding of records without an engine. Any thread. */
#pragma once

#include "log/log.h"
#include "log/record_fields.h"

/* Decodes a record of any type. *ret points into `r` and `ids`. ERR_CORRUPT. */
enum err decode_record(const struct log_record *r, uint64_t ids[static RECORD_GONE_IDS],
                       struct any_record *ret) MUST_CHECK;
