/* Gives an attempt that has ended the error that its worker reported, and moves a dead letter to that error's cause
 * (src/diagnosis/README.md#late-errors). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* REPORT_ATTACHED, REPORT_DUPLICATE, or REPORT_WAITING if the log has no room. `replaces`: also if the attempt has an error. */
enum report_outcome late_error_attach(struct engine *e, int64_t now, const struct slot *s,
                                      uint32_t attempt, const struct record_event *error,
                                      bool replaces);
