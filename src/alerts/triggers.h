/* Adds the triggers of its causes to an alert's document, at delivery (src/alerts/README.md#alerts). The document is
 * untrusted, so only causes of the alert's queue get one. Internal to src/alerts/. Loop thread. */
#pragma once

#include "base/bytes.h"

struct service;

/* Starts the diagnoses that are not current. Returns true if there is none to wait for. */
bool triggers_prepare(struct service *s, struct span queue, struct span document);
/* Appends the document, with a member `trigger` in each cause that has one. Even with `quotes_values`, it hides the values that a title
 * would hide. */
void triggers_add(struct service *s, struct span queue, struct span document, bool quotes_values,
                  struct buf *out);
