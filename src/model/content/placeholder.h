/* Recognizes the texts that a failure has when its worker gave no error. Pure; any thread. */
#pragma once

#include "base/bytes.h"

bool error_is_placeholder(struct span error_class, struct span error, struct span detail);
