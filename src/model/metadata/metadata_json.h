/* Converts between the message model (model/metadata/metadata.h) and the API's members `properties`,
 * `header_list`, `key`, `key_base64` and `payload_null`. Pure functions; any thread. */
#pragma once

#include "model/metadata/message_json.h"

/* Reads those members of a new message into `c`, after content_read and with the same buffer. */
void metadata_read(struct content *c, const struct fields *f, uint8_t priority, struct buf *bytes);
/* Reads only the key: an imported message brings the rest in its envelope. */
void metadata_read_key(struct content *c, const struct fields *f, bool is_unlimited,
                       struct buf *bytes);

/* Writes the members that apply, except `properties` (view_envelope). */
void metadata_view(const struct message_view *m, bool with_headers, struct json_writer *w);
