/* Detects stalled partitions of the consumer groups in `watch`. See struct connector for the contracts. */
#pragma once

#include "sources/connector.h"

bool kafka_watch_check(struct source_context *context);
bool kafka_watch_probe(struct source_context *context, struct source_report *report);

void *kafka_watcher_open(struct source_context *context);
bool kafka_watch(void *watcher, struct json_writer *stalls);
void kafka_watcher_close(void *watcher);
int64_t kafka_stall_ms(const void *watcher);
