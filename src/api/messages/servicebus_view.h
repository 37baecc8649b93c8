/* A message's Service Bus properties that the common model does not show. Any thread. */
#pragma once

#include "base/json.h"
#include "model/message.h"

/* Writes the member "servicebus". */
void view_as_servicebus(struct json_writer *w, const struct message_view *m);
