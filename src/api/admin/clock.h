/* The metrics of the server's clock. Loop thread. */
#pragma once

#include "service/service.h"

void metrics_put_clock(struct buf *out, const struct service *s);
