/* The server's memory, file descriptors and certificate: applies their limits, and logs when one runs out.
 * Loop thread. */
#pragma once

#include "service/service.h"

/* Divides memory-max (0: no limit) between request bodies, the engine and replies. */
void resources_limit_memory(struct service *s, int64_t bytes_max);
/* Adapts the reply budget to the memory that is in use. Call it once a second. */
void resources_limit_replies(struct service *s, int64_t bytes_max);
/* Once in each loop iteration, after output was sent. */
void resources_wake_replies(struct service *s);
/* Raises the limit on file descriptors as far as allowed, and warns if that is too low. */
void resources_raise_descriptors(unsigned connections);

/* Logs a warning if the certificate expires soon or has expired. */
void resources_check_certificate(const struct certificate_status *c);
/* Logs a warning if a reload has dropped all of its names. */
void resources_check_certificate_names(const struct certificate_status *c);

struct resource_watch {
    bool is_memory_full;
    int64_t certificate_days; /* until its expiry, at the last look; 0 if there was no warning */
};

/* Call once a second. */
void resources_watch(struct resource_watch *w, const struct service *s);
