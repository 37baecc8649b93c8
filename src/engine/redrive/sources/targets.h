/* Collects the destinations of outbound letters (engine/send_targets.h). */
#pragma once

#include "engine/redrive/sources/outbound.h"
#include "engine/send_targets.h"
#include "engine/store/context.h"

/* Counts the letter for its outbound route. */
struct send_target *send_targets_add(struct engine *e, struct send_targets *all,
                                     const struct slot *s, const struct outbound_route *route);
