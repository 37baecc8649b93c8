#include "log/record.h"

#include "log/record_codec.h"

#include <assert.h>
#include <string.h>

static const struct span no_data = {0};

/* -- parts ----------------------------------------------------------------------------------- */

/* What most messages do not have is left out of their images. */
enum {
    HAS_RETRY = 1, /* in processing, where there is none: IS_EXCUSED */
    HAS_FAILED = 2,
    HAS_LETTER = 4,
    HAS_ORDER = 8,
    IS_ALONE = 16,
    IN_COMPANY = 32,
    IS_UNROUTABLE = 64,
    HAS_ARRIVAL = 128,
    HAS_ALL = 255
};
/* In the byte of the state: */
#define IS_DEFERRED 64U
#define HAS_OWN_MAX_RETRIES 128U

#define JOB_PARTS (JOB_PART_OPEN + 1U)
#define HAS_FAN_OUT (2 * JOB_PARTS)
static void letter_put(struct out *o, const struct letter_image *l) {
    put_time(o, l->died_at);
    put64(o, l->dead_seq);
    put64(o, l->edited_to);
    put32(o, l->group);
    put32(o, l->job);
    put8(o, l->job_part + (l->is_outbound ? JOB_PARTS : 0) + (l->fan_out ? HAS_FAN_OUT : 0));
    if (l->fan_out)
        put32(o, l->fan_out);
    put32(o, l->deliveries_before);
    put16(o, l->redrive_count);
    put8(o, l->version);
}

static struct letter_image letter_get(struct in *in) {
    struct letter_image l = {0};
    l.died_at = get_time(in);
    l.dead_seq = get64(in);
    l.edited_to = get64(in);
    l.group = get32(in);
    l.job = get32(in);
    unsigned part = get_up_to(in, HAS_FAN_OUT + JOB_PARTS - 1);
    l.job_part = part % JOB_PARTS;
    l.is_outbound = part % HAS_FAN_OUT >= JOB_PARTS;
    if (part >= HAS_FAN_OUT) {
        l.fan_out = get32(in);
        in->bad |= l.fan_out == 0;
    }
    l.deliveries_before = get32(in);
    l.redrive_count = get16(in);
    l.version = get8(in);
    return l;
}

static void image_put(struct out *o, const struct message_image *m) {
    put8(o, m->state | (unsigned)m->crowd << 4 | (m->is_deferred ? IS_DEFERRED : 0U) |
                (m->has_own_max_retries ? HAS_OWN_MAX_RETRIES : 0U));
    put8(o, m->reason);
    put8(o, m->retry_count);
    put8(o, m->max_retries);
    put8(o, m->priority);
    put8(o, (m->is_retry || m->is_excused ? HAS_RETRY : 0U) |
                (m->first_failed_at ? HAS_FAILED : 0U) | (m->has_letter ? HAS_LETTER : 0U) |
                (m->is_ordered ? HAS_ORDER : 0U) | (m->is_alone ? IS_ALONE : 0U) |
                (m->in_company ? IN_COMPANY : 0U) | (m->is_unroutable ? IS_UNROUTABLE : 0U) |
                (m->arrival ? HAS_ARRIVAL : 0U));
    put32(o, m->deliveries);
    put_time(o, m->updated_at);
    put_time(o, m->next_at);
    put_time(o, m->expires_at);
    if (m->first_failed_at)
        put_time(o, m->first_failed_at);
    if (m->is_ordered) {
        put64(o, m->order_key);
        put64(o, m->order_rank);
    }
    if (m->arrival)
        put64(o, m->arrival);
    if (m->has_letter)
        letter_put(o, &m->letter);
}

/* `*m` must be zeroed: absent fields are not written. */
static void image_get(struct in *in, struct message_image *m) {
    unsigned state = get8(in);
    if ((state & 15) > STATE_DISCARDED)
        in->bad = true;
    else
        m->state = state & 15;
    m->crowd = state >> 4 & CROWD_MOST;
    m->is_deferred = (state & IS_DEFERRED) != 0;
    m->has_own_max_retries = (state & HAS_OWN_MAX_RETRIES) != 0;
    m->reason = get_up_to(in, REASON_MANUAL);
    m->retry_count = get8(in);
    m->max_retries = get8(in);
    m->priority = get8(in);
    unsigned has = get_up_to(in, HAS_ALL);
    m->is_retry = (has & HAS_RETRY) != 0 && m->state != STATE_PROCESSING;
    m->is_excused = (has & HAS_RETRY) != 0 && m->state == STATE_PROCESSING;
    m->has_letter = (has & HAS_LETTER) != 0;
    m->is_ordered = (has & HAS_ORDER) != 0;
    m->is_alone = (has & IS_ALONE) != 0;
    m->in_company = (has & IN_COMPANY) != 0;
    m->is_unroutable = (has & IS_UNROUTABLE) != 0;
    m->deliveries = get32(in);
    m->updated_at = get_time(in);
    m->next_at = get_time(in);
    m->expires_at = get_time(in);
    if (has & HAS_FAILED)
        m->first_failed_at = get_time(in);
    if (m->is_ordered && m->crowd)
        in->bad = true;
    if (m->is_ordered) {
        m->order_key = get64(in);
        m->order_rank = get64(in);
    }
    if (has & HAS_ARRIVAL)
        m->arrival = get64(in);
    if (m->arrival > LIMIT_ID)
        in->bad = true;
    if (m->has_letter)
        m->letter = letter_get(in);
    /* What died has a cause. */
    if ((m->state == STATE_DEAD || m->state == STATE_DISCARDED) && m->letter.group == 0)
        in->bad = true;
}

/* At the end of a record, where there is any. */
static void put_untried(struct out *o, const struct message_image *m) {
    if (m->untried)
        put16(o, m->untried);
}

static uint16_t get_untried(struct in *in) {
    return in->left.n > 0 ? get16(in) : 0;
}

#define EVENT_HAS_RESULT 128U /* in the byte of the event */

static void event_put(struct out *o, const struct record_event *e) {
    put8(o, e->event | (e->result.kind != RESULT_NONE ? EVENT_HAS_RESULT : 0U));
    put32(o, e->attempt);
    put64(o, e->previous);
    put8(o, (unsigned)e->worker.n);
    put8(o, (unsigned)e->worker_version.n);
    put8(o, (unsigned)e->error_class.n);
    put16(o, e->error.n);
    put16(o, e->detail.n);
    put8(o, (unsigned)e->fingerprint.n);
    if (e->result.kind != RESULT_NONE) {
        put8(o, e->result.kind);
        put32(o, e->result.text.n);
    }
}

static struct record_event event_get(struct in *in, struct span *data) {
    struct record_event e = {0};
    const unsigned event = get8(in);
    if ((event & ~EVENT_HAS_RESULT) < EVENT_COUNT)
        e.event = event & ~EVENT_HAS_RESULT;
    else
        in->bad = true;
    e.attempt = get32(in);
    e.previous = get64(in);
    size_t worker = get8(in), version = get8(in), class = get8(in);
    size_t error = get16(in), detail = get16(in), fingerprint = get8(in);
    e.worker = get_data(in, data, worker);
    e.worker_version = get_data(in, data, version);
    e.error_class = get_data(in, data, class);
    e.error = get_data(in, data, error);
    e.detail = get_data(in, data, detail);
    e.fingerprint = get_data(in, data, fingerprint);
    if (event & EVENT_HAS_RESULT) {
        e.result.kind = get_up_to(in, RESULT_SUPERSEDED);
        e.result.text = get_data(in, data, get32(in));
        in->bad |= e.result.kind == RESULT_NONE;
    }
    return e;
}

void record_event_spans(const struct record_event *r, struct span ret[static EVENT_SPANS]) {
    ret[0] = r->worker;
    ret[1] = r->worker_version;
    ret[2] = r->error_class;
    ret[3] = r->error;
    ret[4] = r->detail;
    ret[5] = r->fingerprint;
    ret[6] = r->result.text;
}

/* -- records --------------------------------------------------------------------------------- */

/* What a message's record ends with when any of it is so: most messages are without. */
enum {
    MESSAGE_IS_EMPTIED = 1,
    MESSAGE_HAS_ORIGIN_ID = 2,
    MESSAGE_HAS_UNTRIED = 4,
    MESSAGE_HAS_PUBLISH_ID = 8,
    MESSAGE_HAS_SOURCE = 16,
    MESSAGE_HAS_PROVENANCE = 32,
    MESSAGE_HAS_FIRST_ORIGIN = 64,
    MESSAGE_HAS_SHARED_PAYLOAD = 128
};

/* Stored in place of MESSAGE_CARRIED if `due_at` follows. */
#define MESSAGE_CARRIED_WITH_DUE_AT 5U
/* In the byte of the origin, because the trailing flags are used up. The uid follows the parent's id. */
#define MESSAGE_HAS_UID 128U
/* In the same byte: earlier releases would accept any value in the source image itself. */
#define MESSAGE_SOURCE_HAS_OWN_MAX_RETRIES 64U
#define MESSAGE_ORIGIN_FLAGS (MESSAGE_HAS_UID | MESSAGE_SOURCE_HAS_OWN_MAX_RETRIES)
#define MESSAGE_ORIGIN_AT 16

static void origin_put(struct out *o, const struct record_message *r) {
    const unsigned flags =
        (r->uid.is_set ? MESSAGE_HAS_UID : 0U) |
        (r->source.has_own_max_retries ? MESSAGE_SOURCE_HAS_OWN_MAX_RETRIES : 0U);
    if (r->how == MESSAGE_CARRIED && r->due_at != 0) {
        put8(o, MESSAGE_CARRIED_WITH_DUE_AT | flags);
        put_time(o, r->due_at);
        return;
    }
    put8(o, r->how | flags);
    if (r->how == MESSAGE_MOVED)
        put64(o, r->moved_from);
}

static void origin_get(struct in *in, struct record_message *ret) {
    const unsigned byte = get8(in), how = byte & ~MESSAGE_ORIGIN_FLAGS;
    ret->uid.is_set = (byte & MESSAGE_HAS_UID) != 0;
    ret->source.has_own_max_retries = (byte & MESSAGE_SOURCE_HAS_OWN_MAX_RETRIES) != 0;
    if (how > MESSAGE_CARRIED_WITH_DUE_AT) {
        in->bad = true;
        return;
    }
    if (how == MESSAGE_CARRIED_WITH_DUE_AT) {
        ret->how = MESSAGE_CARRIED;
        ret->due_at = get_time(in);
        in->bad |= ret->due_at == 0;
        return;
    }
    ret->how = how;
    if (how == MESSAGE_MOVED)
        ret->moved_from = get64(in);
}

static void uid_put(struct out *o, const struct record_uid *uid) {
    put64(o, uid->hash.lo);
    put64(o, uid->hash.hi);
    put64(o, uid->home);
}

static void uid_get(struct in *in, struct record_uid *ret) {
    ret->hash.lo = get64(in);
    ret->hash.hi = get64(in);
    ret->home = get64(in);
    in->bad |= ret->home == 0;
}

static void source_put(struct out *o, const struct source_image *m) {
    put64(o, m->queue);
    put_time(o, m->ttl_ms);
    put64(o, m->order_key);
    put64(o, m->order_rank);
    put8(o, m->max_retries);
    put8(o, m->priority);
}

static void source_get(struct in *in, struct source_image *ret) {
    ret->queue = get64(in);
    ret->ttl_ms = get_time(in);
    ret->order_key = get64(in);
    ret->order_rank = get64(in);
    ret->max_retries = get8(in);
    ret->priority = get8(in);
    in->bad |= ret->queue == 0;
}

size_t record_message_put(uint8_t meta[static RECORD_META_MAX], const struct record_message *r) {
    struct out o = {meta, 0};
    put64(&o, r->id);
    put64(&o, r->queue);
    origin_put(&o, r);
    image_put(&o, &r->image);
    put_time(&o, r->created_at);
    put_time(&o, r->ttl_ms);
    put_time(&o, r->idempotency_until);
    if (r->idempotency_until) {
        put64(&o, r->idempotency_hash.lo);
        put64(&o, r->idempotency_hash.hi);
    }
    put64(&o, r->parent_id);
    if (r->uid.is_set)
        uid_put(&o, &r->uid);
    put8(&o, (unsigned)r->trail.n);
    put8(&o, (unsigned)r->origin.n);
    put32(&o, r->headers.n);
    put8(&o, (unsigned)r->key.n);
    put32(&o, r->envelope.n);
    put32(&o, r->payload.n);
    if (r->image.crowd)
        put64(&o, r->crowd_key);
    unsigned more = (r->is_emptied ? MESSAGE_IS_EMPTIED : 0U) |
                    (r->origin_id || r->failed_id ? MESSAGE_HAS_ORIGIN_ID : 0U) |
                    (r->image.untried ? MESSAGE_HAS_UNTRIED : 0U) |
                    (r->publish_id ? MESSAGE_HAS_PUBLISH_ID : 0U) |
                    (r->source.queue ? MESSAGE_HAS_SOURCE : 0U) |
                    (r->provenance.n ? MESSAGE_HAS_PROVENANCE : 0U) |
                    (r->first_origin.n ? MESSAGE_HAS_FIRST_ORIGIN : 0U) |
                    (r->shared_payload ? MESSAGE_HAS_SHARED_PAYLOAD : 0U);
    if (!more && !r->damaged_at)
        return o.n;
    put8(&o, more);
    if (r->origin_id || r->failed_id)
        put64(&o, r->origin_id);
    if (!r->origin_id && r->failed_id)
        put64(&o, r->failed_id);
    put_untried(&o, &r->image);
    if (r->publish_id)
        put64(&o, r->publish_id);
    if (r->source.queue)
        source_put(&o, &r->source);
    if (r->provenance.n)
        put32(&o, r->provenance.n);
    if (r->first_origin.n) /* in the metadata: another data span would slow down every append */
        put_text(&o, r->first_origin);
    if (r->shared_payload)
        put64(&o, r->shared_payload);
    if (r->is_restored)
        put8(&o, 1);
    if (r->damaged_at)
        put64(&o, r->damaged_at);
    return o.n;
}

bool record_message_is_current(struct span meta, uint64_t id, uint64_t queue, int64_t due_at,
                               const struct message_image *image, int64_t idempotency_until) {
    const unsigned flags =
        meta.n > MESSAGE_ORIGIN_AT ? meta.p[MESSAGE_ORIGIN_AT] & MESSAGE_ORIGIN_FLAGS : 0U;
    uint8_t expected[RECORD_META_MAX];
    struct out o = {expected, 0};
    put64(&o, id);
    put64(&o, queue);
    origin_put(&o, &(struct record_message){.how = MESSAGE_CARRIED, .due_at = due_at});
    expected[MESSAGE_ORIGIN_AT] |= (uint8_t)flags; /* they change only with a new record */
    image_put(&o, image);
    const size_t until_at = o.n + 2 * sizeof(int64_t); /* after created_at and ttl_ms */
    return meta.n >= until_at + sizeof(int64_t) && memcmp(meta.p, expected, o.n) == 0 &&
           le_get64(meta.p + until_at) == (uint64_t)idempotency_until;
}

/* The flags are used up, so an `origin_id` of 0 announces a `failed_id`. */
static void get_other_id(struct in *in, unsigned flags, struct record_message *ret) {
    if ((flags & MESSAGE_HAS_ORIGIN_ID) && (ret->origin_id = get64(in)) == 0) {
        ret->failed_id = get64(in);
        in->bad |= ret->failed_id == 0;
    }
}

enum err record_message_get(struct span meta, struct span data, struct record_message *ret) {
    struct in in = {.left = meta};
    *ret = (struct record_message){0};
    ret->id = get64(&in);
    ret->queue = get64(&in);
    origin_get(&in, ret);
    image_get(&in, &ret->image);
    ret->created_at = get_time(&in);
    ret->ttl_ms = get_time(&in);
    ret->idempotency_until = get_time(&in);
    if (ret->idempotency_until) {
        ret->idempotency_hash.lo = get64(&in);
        ret->idempotency_hash.hi = get64(&in);
    }
    ret->parent_id = get64(&in);
    if (ret->uid.is_set)
        uid_get(&in, &ret->uid);
    size_t trail = get8(&in), origin = get8(&in), headers = get32(&in), key = get8(&in);
    size_t envelope = get32(&in), payload = get32(&in);
    ret->crowd_key = ret->image.crowd ? get64(&in) : 0;
    bool has_more = in.left.n > 0;
    unsigned more = has_more ? get8(&in) : 0;
    ret->is_emptied = (more & MESSAGE_IS_EMPTIED) != 0;
    get_other_id(&in, more, ret);
    ret->image.untried = more & MESSAGE_HAS_UNTRIED ? get16(&in) : 0;
    ret->publish_id = more & MESSAGE_HAS_PUBLISH_ID ? get64(&in) : 0;
    if (more & MESSAGE_HAS_SOURCE)
        source_get(&in, &ret->source);
    else
        in.bad |= ret->source.has_own_max_retries;
    if (more & MESSAGE_HAS_PROVENANCE)
        ret->provenance = get_data(&in, &data, get32(&in));
    if (more & MESSAGE_HAS_FIRST_ORIGIN) {
        ret->first_origin = get_text(&in);
        in.bad |= ret->first_origin.n == 0;
    }
    if (more & MESSAGE_HAS_SHARED_PAYLOAD) {
        ret->shared_payload = get64(&in);
        in.bad |= ret->shared_payload == 0;
        ret->payload.n = payload;
        payload = 0;
    }
    ret->is_restored = ret->publish_id != 0 && in.left.n % sizeof ret->damaged_at == 1;
    if (ret->is_restored && get8(&in) != 1)
        in.bad = true;
    if (in.left.n > 0 || (has_more && more == 0)) {
        ret->damaged_at = get64(&in);
        in.bad |= ret->damaged_at == 0 || ret->payload.n + payload > 0;
    }
    ret->trail = get_data(&in, &data, trail);
    ret->origin = get_data(&in, &data, origin);
    ret->headers = get_data(&in, &data, headers);
    /* Only the low byte of the key's length is stored; the size of the data determines the rest. */
    if (data.n > key + envelope + payload)
        key += (data.n - key - envelope - payload) & ~(size_t)UINT8_MAX;
    ret->key = get_data(&in, &data, key);
    ret->envelope = get_data(&in, &data, envelope);
    if (!ret->shared_payload)
        ret->payload = get_data(&in, &data, payload);
    return ret->id == 0 || ret->id > LIMIT_ID ? ERR_CORRUPT : done(&in, data);
}

void record_message_spans(const struct record_message *r, struct span ret[static MESSAGE_SPANS]) {
    ret[0] = r->provenance;
    ret[1] = r->trail;
    ret[2] = r->origin;
    ret[3] = r->headers;
    ret[4] = r->key;
    ret[5] = r->envelope;
    ret[6] = r->payload;
    if (r->shared_payload)
        ret[6].n = 0;
}

size_t record_state_put(uint8_t meta[static RECORD_META_MAX], const struct record_state *r) {
    struct out o = {meta, 0};
    put64(&o, r->id);
    put64(&o, r->queue);
    image_put(&o, &r->image);
    if (r->image.has_letter)
        put8(&o, r->job_was + JOB_PARTS * r->job_outcome);
    event_put(&o, &r->event);
    put_untried(&o, &r->image);
    return o.n;
}

enum err record_state_get(struct span meta, struct span data, struct record_state *ret) {
    struct in in = {.left = meta};
    struct record_state r = {0};
    r.id = get64(&in);
    r.queue = get64(&in);
    image_get(&in, &r.image);
    if (r.image.has_letter) {
        const unsigned job = get_up_to(&in, JOB_PART_OPEN + JOB_PARTS * JOB_OUTCOME_UNVERIFIED);
        r.job_was = job % JOB_PARTS;
        r.job_outcome = job / JOB_PARTS;
    }
    r.event = event_get(&in, &data);
    r.image.untried = get_untried(&in);
    r.event.at = r.image.updated_at;
    r.event.next_at = r.image.state == STATE_DISCARDED ? 0 : r.image.next_at;
    *ret = r;
    return r.id == 0 || r.id > LIMIT_ID ? ERR_CORRUPT : done(&in, data);
}

size_t record_history_put(uint8_t meta[static RECORD_META_MAX], const struct record_history *r) {
    struct out o = {meta, 0};
    put64(&o, r->id);
    put8(&o, r->is_error);
    put_time(&o, r->event.at);
    put_time(&o, r->event.next_at);
    event_put(&o, &r->event);
    return o.n;
}

/* After the id, is_error, two times, the event and the attempt. */
#define HISTORY_PREVIOUS_AT (8 + 1 + 2 * 8 + 1 + 4)

uint64_t record_history_previous(struct span meta) {
    return meta.n >= HISTORY_PREVIOUS_AT + 8 ? le_get64(meta.p + HISTORY_PREVIOUS_AT) : UINT64_MAX;
}

struct span record_history_relink(uint8_t out[static RECORD_META_MAX], struct span meta,
                                  uint64_t previous) {
    assert(meta.n >= HISTORY_PREVIOUS_AT + 8 && meta.n <= RECORD_META_MAX);
    memcpy(out, meta.p, meta.n);
    le_put64(out + HISTORY_PREVIOUS_AT, previous);
    return span_of(out, meta.n);
}

enum err record_history_get(struct span meta, struct span data, struct record_history *ret) {
    struct in in = {.left = meta};
    struct record_history r = {0};
    r.id = get64(&in);
    r.is_error = get_up_to(&in, 1);
    int64_t at = get_time(&in), next_at = get_time(&in);
    r.event = event_get(&in, &data);
    r.event.at = at;
    r.event.next_at = next_at;
    *ret = r;
    return r.id == 0 || r.id > LIMIT_ID ? ERR_CORRUPT : done(&in, data);
}

size_t record_gone_put(uint8_t meta[static RECORD_GONE_META_MAX], const struct record_gone *r) {
    assert(r->count > 0 && r->count <= RECORD_GONE_IDS);
    struct out o = {meta, 0};
    put64(&o, r->queue);
    put8(&o, r->cause);
    put32(&o, r->job);
    put8(&o, r->job_part);
    put16(&o, r->count);
    for (uint32_t i = 0; i < r->count; i++)
        put64(&o, r->ids[i]);
    return o.n;
}

enum err record_gone_get(struct span meta, uint64_t ids[static RECORD_GONE_IDS],
                         struct record_gone *ret) {
    struct in in = {.left = meta};
    struct record_gone r = {.ids = ids};
    r.queue = get64(&in);
    uint8_t cause = get_up_to(&in, GONE_CLEARED);
    r.job = get32(&in);
    r.job_part = get_up_to(&in, JOB_PART_OPEN);
    r.count = get16(&in);
    if (in.bad || cause == 0 || r.count == 0 || r.count > RECORD_GONE_IDS)
        return ERR_CORRUPT;
    r.cause = (enum gone_cause)cause;
    for (uint32_t i = 0; i < r.count; i++)
        ids[i] = get64(&in);
    *ret = r;
    return done(&in, no_data);
}

enum err record_cleaned_get(struct span meta, uint64_t *ret_segment) {
    struct in in = {.left = meta};
    *ret_segment = get64(&in);
    return done(&in, no_data);
}
