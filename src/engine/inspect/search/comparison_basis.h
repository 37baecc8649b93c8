/* Records the masks that a comparison depends on (engine/comparison_basis.h). */
#pragma once

#include "engine/comparison_basis.h"

void basis_add_masks(struct comparison_basis *b, const struct engine *e,
                     const struct message_view *m);
