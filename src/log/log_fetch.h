/* Reads many durable records with few system calls, on any one thread. It does not hold the log back: if a
 * segment is compacted meanwhile, a record is missing or is another one. So the caller checks afterwards, on
 * the loop thread, that the positions are still current. */
#pragma once

#include "log/log.h"

struct log_fetch;

/* Loop thread. Free it before the log. */
struct log_fetch *log_fetch_new(const struct log *log);
void log_fetch_free(struct log_fetch *f);

struct log_request {
    uint64_t position; /* 0: nothing is read */
    size_t bytes;      /* 0 if the size is not known */
    /* The result, valid until the next call. Its type is 0 if the record could not be read and verified. */
    struct log_record record;
};

void log_fetch_read(struct log_fetch *f, struct log_request *requests, size_t count);
/* Closes the open segment, so that its space can be freed, and frees a large buffer. */
void log_fetch_pause(struct log_fetch *f);
