/* Evidence that a consumer took a cohort: its messages have left the queue or subscription. */
#pragma once

#include "sources/connector.h"

bool bus_observe(void *writer, struct source_cohort *cohort);
