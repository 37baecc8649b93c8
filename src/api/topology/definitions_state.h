/* The topology as an import reads and changes it. A dry run makes the engine's checks and keeps its changes in memory, so later entries
 * meet the same state as in a real run. The functions are otherwise those of engine/topology.h. Loop thread. */
#pragma once

#include "api/topology/definitions.h"

/* Each returns false if the object does not exist. A missing vhost has the default settings. */
bool import_find_vhost(const struct import *im, struct span vhost, struct vhost_settings *ret);
bool import_find_exchange(const struct import *im, struct span name, struct exchange_view *ret);
bool import_find_queue(const struct import *im, struct span name, struct queue_amqp_view *ret);
/* The arguments of the oldest binding between the ends of `b`, which leads to a queue. */
bool import_find_subscription(const struct import *im, const struct binding_new *b,
                              struct span *ret_arguments);

enum err import_put_vhost(struct import *im, struct span vhost,
                          const struct vhost_settings *s) MUST_CHECK;
enum err import_put_exchange(struct import *im, const struct exchange_new *x) MUST_CHECK;
enum err import_put_queue(struct import *im, const struct queue_declare *q) MUST_CHECK;
enum err import_put_binding(struct import *im, const struct binding_new *b) MUST_CHECK;
enum err import_put_policy(struct import *im, const struct pattern_policy *p) MUST_CHECK;
