/* Condition variables whose timeouts do not depend on the wall clock. Any thread. */
#pragma once

#include <pthread.h>
#include <stdint.h>

void monotonic_cond_init(pthread_cond_t *cond);
/* Like pthread_cond_wait, for at most `ms`. */
void monotonic_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex, int64_t ms);
