/* What the attributes of an SQS queue say about a redrive to it; sources/connector.h describes the calls. */
#pragma once

#include "sources/connector.h"

bool sqs_inspect(void *writer, struct source_destination *destinations, size_t count);
bool sqs_observe(void *writer, struct source_cohort *cohort);
