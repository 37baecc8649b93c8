/* An OTLP/HTTP receiver that shares the HTTP port, and keeps only the errors of workers (docs/workers/reporting-errors.md).
 *
 *     http.c -> receiver.c -> export.c (fields.c) -> matcher.c -> report.c -> the engine */
#pragma once

#include "service/front.h"

extern const struct front otlp_front;
