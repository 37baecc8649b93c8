/* The metrics of errors that workers report by id. Loop thread. */
#pragma once

#include "base/bytes.h"

struct engine;

void error_reports_put_metrics(const struct engine *e, struct buf *out);
