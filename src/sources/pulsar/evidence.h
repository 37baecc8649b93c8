/* Evidence that a consumer took a cohort: its subscription has acknowledged everything up to the cohort's last message,
 * or at least from its first message on. */
#pragma once

#include "sources/connector.h"

bool pulsar_observe(void *writer, struct source_cohort *cohort);
