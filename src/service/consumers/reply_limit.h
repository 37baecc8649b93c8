/* Fits deliveries into the reply budget (net/reply_budget.h). A consumer waits before its claim, so no lease runs
 * meanwhile. Loop thread. */
#pragma once

#include "service/consumers/consumer.h"

/* Reduces a claim to what the consumer's account, if any, allows. False if nothing may be added to its output now. */
bool consumer_limit_claim(const struct consumer *c, struct claim *claim);

/* Takes the consumer out of its turns until there may be memory for its delivery. */
void consumer_await_memory(struct consumer *c);

/* As consumers_fetch, within the account's limits. After ERR_MEMORY_FULL, the caller waits or replies without messages. */
enum err consumers_fetch_within(struct consumers *all, struct reply_account *a, struct span queue,
                                const struct claim *claim, struct consumer_group *group,
                                uint64_t *ret_ids, size_t *ret_n) MUST_CHECK;
