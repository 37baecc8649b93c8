/* Shortened messages for lists: the query parameter `preview`. Loop thread. */
#pragma once

#include "api/front.h"

#define PREVIEW_BYTES_MAX 65536

/* Like parts_message, but truncates the payload to `bytes` and drops headers of more than that. Adds to the
 * view's `flags`. With 0 bytes, the message is complete. */
enum err preview_message(struct api *api, const struct principal *reader, struct span queue,
                         uint64_t id, size_t bytes, unsigned *flags,
                         struct message_view *ret) MUST_CHECK;
