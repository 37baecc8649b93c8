/* Expired idempotency keys leave memory without timers, which neither a standby nor recovery runs. */
#include "engine/store/context.h"
#include "engine_rig.h"

static void enqueue(struct rig *r, const char *key) {
    const struct message_new m = {.idempotency_key = span_str(key), .delay_ms = -1, .ttl_ms = -1};
    struct enqueued done;
    CHECK(engine_enqueue(r->engine, r->now, span_str("q"), &m, 1, &done) == OK);
}

static void applying_records_removes_expired_keys(void) {
    struct rig r;
    rig_begin(&r);
    enqueue(&r, "order-1");
    for (int i = 0; i < 1000; i++, r.now += 1000) {
        char key[32];
        snprintf(key, sizeof key, "nixie-retry:10:%d", i);
        enqueue(&r, key);
    }
    rig_restart(&r);
    CHECK_EQ(r.engine->st.key_count, 1 + 10);
    uint64_t id;
    CHECK(engine_key_find(r.engine, r.now, span_str("q"), span_str("order-1"), &id) == OK);
    rig_end(&r);
}

int main(void) {
    RUN(applying_records_removes_expired_keys);
    return check_done();
}
