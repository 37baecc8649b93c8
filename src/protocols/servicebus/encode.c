#include "protocols/servicebus/encode.h"

#include "base/be.h"
#include "base/number.h"
#include "engine/letter_leases.h"
#include "model/metadata/death_attributes.h"
#include "model/metadata/envelope.h"
#include "model/metadata/metadata.h"
#include "model/metadata/value.h"
#include "service/receipt.h"
#include "wire/amqp1/native.h"
#include "wire/amqp1/writer.h"

#include <assert.h>

enum { MESSAGE_ACTIVE, MESSAGE_DEFERRED, MESSAGE_SCHEDULED };

/* -- lock tokens ----------------------------------------------------------------------------- */

static void reorder(const uint8_t *from, enum sb_token_form form, uint8_t *to) {
    static const uint8_t swapped[] = {3, 2, 1, 0, 5, 4, 7, 6};
    memcpy(to, from, AMQP1_UUID_BYTES);
    for (size_t i = 0; form == SB_TOKEN_TAG && i < sizeof swapped; i++)
        to[i] = from[swapped[i]];
}

/* The log's tag is split over the bits that the id and a delivery number leave unused. The lease of a dead letter is a larger number,
 * and needs no tag, because it is random. */
enum { ID_BITS = 53, LEASE_BITS = 22, TAG_LOW_BITS = 31 - LEASE_BITS };
static_assert(LIMIT_ID == (UINT64_C(1) << ID_BITS) - 1 &&
                  LIMIT_DELIVERIES == (1U << LEASE_BITS) - 1 &&
                  LOG_TAG_BITS == 64 - ID_BITS + TAG_LOW_BITS,
              "a lock token has room for the log's tag");

void sb_lock_write(const struct sb_lock *lock, enum sb_token_form form,
                   uint8_t ret[static AMQP1_UUID_BYTES]) {
    uint8_t uuid[AMQP1_UUID_BYTES];
    const uint32_t tag = lock->lease < LETTER_LEASE_MIN ? lock->origin.log_tag : 0,
                   tag_low = tag & ((1U << TAG_LOW_BITS) - 1);
    const uint64_t id_word = (uint64_t)(tag >> TAG_LOW_BITS) << ID_BITS | lock->id;
    be_put32(uuid, (uint32_t)(id_word >> 32));
    be_put32(uuid + 4, (uint32_t)id_word);
    be_put32(uuid + 8, tag_low << LEASE_BITS | lock->lease);
    be_put32(uuid + 12, lock->origin.generation);
    reorder(uuid, form, ret);
}

struct sb_lock sb_lock_read(const uint8_t *token, enum sb_token_form form) {
    uint8_t uuid[AMQP1_UUID_BYTES];
    reorder(token, form, uuid);
    const uint64_t id_word = be_get64(uuid);
    struct sb_lock lock = {
        id_word & LIMIT_ID, be_get32(uuid + 8), {.generation = be_get32(uuid + 12)}};
    if (lock.lease < LETTER_LEASE_MIN) {
        lock.origin.log_tag =
            (uint32_t)(id_word >> ID_BITS) << TAG_LOW_BITS | lock.lease >> LEASE_BITS;
        lock.lease &= LIMIT_DELIVERIES;
    }
    if (lock.lease == 0) /* which would match any holder */
        lock.lease = RECEIPT_NONE;
    return lock;
}

/* -- messages -------------------------------------------------------------------------------- */

/* Programs send received messages again, with these annotations still in them. */
static bool is_broker_annotation(struct span name) {
    static const char *const names[] = {"x-opt-sequence-number", "x-opt-enqueue-sequence-number",
                                        "x-opt-enqueued-time",   "x-opt-locked-until",
                                        "x-opt-message-state",   "x-opt-deadletter-source",
                                        "x-opt-lock-token"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (span_equal_str(name, names[i]))
            return true;
    return false;
}

static void add_lock_token(const struct sb_lock *lock, struct buf *out) {
    uint8_t token[AMQP1_UUID_BYTES];
    sb_lock_write(lock, SB_TOKEN_UUID, token);
    size_t mark = amqp1_begin_map(out);
    amqp1_put_symbol(out, span_str("x-opt-lock-token"));
    amqp1_put_uuid(out, token);
    amqp1_end_counted(out, mark, 2);
}

/* The SDKs compute the expiry from it, and a TTL starts when a message is due or redriven. */
static int64_t enqueued_time_of(const struct message_view *m) {
    static const char prefix[] = "x-opt-";
    struct envelope envelope;
    if (m->expires_at > 0 && m->ttl_ms > 0)
        return m->expires_at - m->ttl_ms;
    /* Most messages have no annotations, and need no parsing. */
    if (m->envelope.n == 0 ||
        memmem(m->envelope.p, m->envelope.n, prefix, strlen(prefix)) == NULL ||
        envelope_unpack(m->envelope, &envelope) != OK)
        return m->created_at;
    const struct amqp1_message sections = amqp1_native_read(envelope.native);
    int64_t due_at = amqp1_scheduled_time(&sections);
    return due_at > m->created_at ? due_at : m->created_at;
}

bool sb_is_scheduled(const struct message_view *m, int64_t now) {
    return m->deliveries == 0 && m->available_at > now;
}

static void add_annotations(const struct message_view *m, bool is_locked, int64_t now,
                            struct buf *out) {
    bool is_scheduled = sb_is_scheduled(m, now);
    size_t mark = amqp1_begin_map(out);
    amqp1_put_symbol(out, span_str("x-opt-sequence-number"));
    amqp1_put_long(out, (int64_t)m->sequence);
    amqp1_put_symbol(out, span_str("x-opt-enqueued-time"));
    amqp1_put_timestamp(out, enqueued_time_of(m));
    amqp1_put_symbol(out, span_str("x-opt-message-state"));
    amqp1_put_int(out, m->is_deferred ? MESSAGE_DEFERRED
                       : is_scheduled ? MESSAGE_SCHEDULED
                                      : MESSAGE_ACTIVE);
    if (is_locked) {
        amqp1_put_symbol(out, span_str("x-opt-locked-until"));
        amqp1_put_timestamp(out, m->lease_expires_at);
    }
    if (m->death.queue.n > 0) {
        amqp1_put_symbol(out, span_str("x-opt-deadletter-source"));
        amqp1_put_string(out, m->death.queue);
    }
    amqp1_end_counted(out, mark, 2 * (3U + is_locked + (m->death.queue.n > 0)));
}

static void add_death(const struct message_view *m, struct buf *out) {
    const struct death_info death = death_info_of(m);
    struct buf storage = {.max = SIZE_MAX};
    death_add_reason(&death, &storage);
    size_t mark = amqp1_begin_map(out);
    struct span list = buf_span(&storage);
    for (struct typed_header h; typed_header_next(&list, &h);) {
        amqp1_put_string(out, h.name);
        amqp1_put_string(out, h.value.bytes);
    }
    amqp1_end(out, mark);
    buf_release(&storage);
}

/* Failed deliveries so far. Neither the current one nor one that dead-lettered the message counts. */
static uint32_t delivery_count_of(const struct message_view *m) {
    bool has_uncounted =
        m->state == STATE_PROCESSING || (m->state == STATE_DEAD && m->reason == REASON_REJECTED);
    return m->tries - (has_uncounted && m->tries > 0);
}

/* False for a message whose expiry moved it into this queue: a client that checks the time would always drop it. */
static bool keeps_sent_expiry(const struct message_view *m) {
    const bool has_failed = m->death.reason != REASON_NONE && m->death.reason != REASON_EXPIRED;
    return m->state == STATE_DEAD || m->is_deferred || has_failed;
}

void sb_message_encode(struct servicebus *sb, const struct message_view *m,
                       const struct sb_lock *lock, bool is_plain_consumer, struct buf *out) {
    struct buf *maps = &sb->additions;
    buf_clear(maps);
    if (lock != NULL)
        add_lock_token(lock, maps);
    size_t annotations_at = maps->n;
    add_annotations(m, lock != NULL && m->lease_expires_at != 0, service_now(sb->service), maps);
    size_t properties_at = maps->n;
    if (m->state == STATE_DEAD || m->death.queue.n > 0)
        add_death(m, maps);
    char id[32];
    number_put_hex((uint64_t)m->created_at, 16, id);
    number_put_hex(message_first_id(m), 16, id + 16);
    const struct amqp1_additions additions = {
        .delivery_count = delivery_count_of(m),
        .omits_void_expiry = is_plain_consumer || !keeps_sent_expiry(m),
        .delivery_annotations = span_of(maps->p, annotations_at),
        .annotations = span_of(maps->p + annotations_at, properties_at - annotations_at),
        .is_reserved = is_broker_annotation,
        .application_properties = span_of(maps->p + properties_at, maps->n - properties_at),
        .message_id = span_of(id, sizeof id),
    };
    amqp1_from_model(&sb->converter, m, &additions, out);
}
