#include "log/log.h"
#include "log/record.h"
#include "log/record_codec.h"

#define HISTORY_META_BYTES 46

/* The ids are the end, so that more can be added to a record that was just written. */
size_t record_run_put(uint8_t meta[static RECORD_META_MAX], const struct record_run *r) {
    struct out o = {meta, 0};
    put64(&o, r->queue);
    put8(&o, r->event);
    put_time(&o, r->at);
    if (r->event != EVENT_SUCCEEDED)
        put_time(&o, r->until);
    if (r->event == EVENT_CLAIMED) {
        put8(&o, r->in_company);
        put_text(&o, r->worker);
        put_text(&o, r->worker_version);
    }
    memcpy(meta + o.n, r->ids.p, r->ids.n);
    return o.n + r->ids.n;
}

enum err record_run_get_event(struct span meta, struct span data, struct record_run *ret) {
    struct in in = {.left = meta};
    struct record_run r = {0};
    r.queue = get64(&in);
    r.event = get_up_to(&in, EVENT_COUNT - 1);
    r.at = get_time(&in);
    if (r.event != EVENT_SUCCEEDED)
        r.until = get_time(&in);
    if (r.event == EVENT_CLAIMED) {
        r.in_company = get_up_to(&in, 1);
        r.worker = get_text(&in);
        r.worker_version = get_text(&in);
        r.claim_id = data;
    } else if (r.event != EVENT_SUCCEEDED && (r.event != EVENT_NONE || r.until == 0)) {
        return ERR_CORRUPT;
    }
    r.ids = in.left;
    if (in.bad || r.claim_id.n > LIMIT_FINGERPRINT || r.ids.n == 0 || r.ids.n % RUN_ID_BYTES != 0)
        return ERR_CORRUPT;
    *ret = r;
    return OK;
}

enum err record_run_get(struct span meta, struct span data, struct record_run *ret) {
    const enum err e = record_run_get_event(meta, data, ret);
    for (size_t i = 0; e == OK && i < ret->ids.n / RUN_ID_BYTES; i++)
        if (run_id(ret, i) == 0 || run_id(ret, i) > LIMIT_ID)
            return ERR_CORRUPT;
    return e;
}

void run_id_put(uint8_t out[static RUN_ID_BYTES], uint64_t id) {
    le_put64(out, id);
}

uint64_t run_id(const struct record_run *r, size_t i) {
    return le_get64(r->ids.p + i * RUN_ID_BYTES);
}

struct record_event run_event(const struct record_run *r) {
    return (struct record_event){.event = r->event,
                                 .attempt = 1,
                                 .at = r->at,
                                 .next_at = r->until,
                                 .worker = r->worker,
                                 .worker_version = r->worker_version,
                                 .fingerprint = r->claim_id};
}

size_t run_event_bytes(const struct record_run *r) {
    return log_record_bytes(HISTORY_META_BYTES, r->worker.n + r->worker_version.n + r->claim_id.n);
}
