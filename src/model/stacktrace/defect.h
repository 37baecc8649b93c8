/* Tells the errors that show a fault of one message or of the code from those that an outage can cause. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* True if the root exception of `trace`, or else `error_class`, is a validation error or a language's own error of programming. */
bool error_is_defect(struct span error_class, struct span trace);
