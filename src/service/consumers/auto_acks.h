/* Counts the messages that succeed when they are delivered, before their consumer has processed them. Loop thread. */
#pragma once

#include <stdint.h>

struct consumers;

void auto_acks_add(struct consumers *all, uint64_t count);
uint64_t auto_acks_total(const struct consumers *all);
