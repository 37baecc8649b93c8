/* The checks that the operations of engine/topology.h make before they write, for dry runs. They omit whether the vhost and the ends of a
 * binding exist, because an earlier step of the dry run may have planned them. */
#pragma once

#include "engine/topology.h"

/* For a vhost that is new, or whose settings change. */
enum err engine_vhost_check(const struct engine *e, struct span vhost) MUST_CHECK;
/* For an exchange, declaration or binding that does not exist yet. */
enum err engine_exchange_check(const struct engine *e, const struct exchange_new *x) MUST_CHECK;
enum err engine_queue_declare_check(struct engine *e, int64_t now,
                                    const struct queue_declare *d) MUST_CHECK;
enum err engine_binding_check(const struct engine *e, const struct binding_new *b) MUST_CHECK;
enum err engine_pattern_policy_check(const struct engine *e,
                                     const struct pattern_policy *p) MUST_CHECK;
