/* Logback and Log4j append each frame's location: "~[classes/:na]" for the application's own classes, and "~[pagekit-2.4.jar:2.4]"
 * for a dependency. Where a trace has both, that is better evidence than a namespace. It corrects what is shown, and never a cause's
 * key, so stored causes keep receiving their failures. Private to model/stacktrace. Pure functions; any thread. */
#pragma once

#include "model/stacktrace/trace.h"

/* Returns the organization of the first frame from the application's classes, such as "com.shop.", or an empty span. */
struct span own_package_find(struct span text);
/* Corrects the origin of a frame. A JAR of the same organization may be another module of the application. */
enum frame_origin own_package_origin(struct span package, const struct trace_frame *frame);
