/* Indexes that keep the administration of a topic independent of the number of its bindings. They are derived state. Internal to
 * src/engine/. */
#pragma once

#include <stdint.h>

struct engine_state;
struct exchange;
struct queue;

void binding_order_add(struct engine_state *st, uint32_t place);
void binding_order_remove(struct engine_state *st, uint32_t place);
/* Call after compiling the queue's policy, which determines whether it is an archive. */
void binding_order_update_queue(struct engine_state *st, const struct queue *q);

/* The exchange's binding with the lowest number above `number`; 0 = none. */
uint32_t binding_after(const struct engine_state *st, const struct exchange *x, uint64_t number);
