/* A row of an outbox table (docs/sources/outbox.md), and the message in it. Pure functions; any thread. */
#pragma once

#include "base/json.h"
#include "model/message.h"

#define OUTBOX_BATCH_ROWS 1000
#define OUTBOX_UUID_BYTES 16
#define OUTBOX_UUID_SIZE 37 /* as text, with its NUL */

/* Identifies a row. The database computes the digest from the id, the uuid and the content: a restarted sequence reuses ids, and an ORM may
 * write the same uuid into every row. */
struct outbox_key {
    int64_t id, digest;
    /* Zero, unless it identifies the row together with the id, even if the digest has changed or is unknown. */
    uint8_t uuid[OUTBOX_UUID_BYTES];
};

bool outbox_uuid_is_zero(const uint8_t uuid[static OUTBOX_UUID_BYTES]);
bool outbox_uuid_parse(struct span text, uint8_t ret[static OUTBOX_UUID_BYTES]);
void outbox_uuid_format(const uint8_t uuid[static OUTBOX_UUID_BYTES],
                        char ret[static OUTBOX_UUID_SIZE]);

struct outbox_row {
    struct outbox_key key;
    uint8_t uuid[OUTBOX_UUID_BYTES];
    int64_t created_at; /* on this server's clock; -1 until the source replaces an unusable value */
    struct span queue, text; /* the columns `queue` and `message`; borrowed */

    /* Set by outbox_row_parse. */
    bool has_message; /* the text is the JSON of a message, although it may be too large */
    struct message_new message;
    const char *error_class; /* static; NULL unless the row has to become a dead letter */
    struct buf error;
    struct json *json;
    struct buf decoded;
};

/* Reads the text. The row must then be released. */
void outbox_row_parse(struct outbox_row *row, size_t payload_bytes_max);
void outbox_row_release(struct outbox_row *row);
/* Sets the error, unless the row has one. */
void outbox_row_reject(struct outbox_row *row, const char *error_class, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Appends headers with only the row's uid, if its text is a JSON object with a valid one. The rest of the message may be invalid. */
void outbox_row_write_uid_header(const struct outbox_row *row, struct buf *out);

bool outbox_queue_name_is_valid(struct span name);

/* The part of a delay that remains now. */
int64_t outbox_delay_left(int64_t delay_ms, int64_t created_at, int64_t now);

/* The dead letter of a row keeps the message's delay, time to live, retries and priority in this form. */
#define OUTBOX_SETTINGS_BYTES 18
void outbox_settings_pack(const struct message_new *m, uint8_t ret[static OUTBOX_SETTINGS_BYTES]);
/* A message without content. If `packed` is malformed, it has the queue's settings. */
struct message_new outbox_settings_unpack(struct span packed);
