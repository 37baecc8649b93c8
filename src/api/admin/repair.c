#include "api/admin/repair.h"

#include "api/front.h"
#include "api/view.h"
#include "base/logging.h"
#include "engine/damage.h"
#include "engine/lineage.h"
#include "engine/prefetch.h"
#include "log/format.h"
#include "model/backup.h"

static void put_message(void *ctx, const struct damaged_message *m) {
    struct json_writer *w = ctx;
    if (m->position == 0)
        return;
    json_begin(w, '{');
    view_number(w, "id", m->id);
    view_text(w, "queue", m->queue);
    if (m->shared_payload != 0)
        view_number(w, "shared_payload", m->shared_payload);
    json_end(w, '}');
}

void handle_repair_list(struct call *c) {
    struct engine *engine = call_engine(c);
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    backup_id_put(&w, "log_id", engine_identity(engine).log_id);
    json_name(&w, "messages");
    json_begin(&w, '[');
    const uint64_t misses = engine_prefetch_misses(engine);
    engine_damaged_messages(engine, put_message, &w);
    c->comes_again = engine_prefetch_misses(engine) != misses;
    json_end(&w, ']');
    json_end(&w, '}');
}

static bool is_intact_record(struct span bytes) {
    if (bytes.n < RECORD_HEADER_BYTES)
        return false;
    const struct record_header h = record_header_get(bytes.p);
    if (log_record_bytes(h.meta_bytes, h.data_bytes) != bytes.n)
        return false;
    const struct log_record r = record_view(bytes.p, 0);
    return record_sums_hold(&h, r.meta, r.data);
}

static void restore(struct call *c, uint64_t log_id, struct span bytes, const struct act *act) {
    struct engine *engine = call_engine(c);
    if (log_id != engine_identity(engine).log_id) {
        reply_problem(&c->reply, 409, "another log", "the record is not from this server's log");
        return;
    }
    const struct log_record record = record_view(bytes.p, 0);
    const enum err e = engine_damage_restore(engine, c->now, &record, act);
    c->comes_again = e == ERR_UNCACHED;
    if (c->comes_again)
        return;
    if (e == ERR_CORRUPT) {
        field_error_add(&c->api->errors, "", "record", "bad_encoding", "cannot be decoded");
        (void)call_is_valid(c);
        return;
    }
    if (e != OK && e != ERR_NO_MESSAGE) {
        reply_error(&c->reply, e);
        return;
    }
    if (e == OK) {
        c->service->scrub.restored++;
        log_info("repaired: a damaged record of %zu bytes was replaced from a backup", bytes.n);
    }
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    json_name(&w, "repaired");
    json_put_bool(&w, e == OK);
    json_end(&w, '}');
}

void handle_repair(struct call *c) {
    static const char *const names[] = {"log_id", "record", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct buf record = {.max = SIZE_MAX};
    uint64_t log_id = 0;
    fields_known(&f, names);
    field_require(&f, "log_id");
    field_require(&f, "record");
    const struct span id = field_string(&f, "log_id", SIZE_MAX);
    if (id.p != NULL && !backup_id_parse(id, &log_id))
        field_error_add(f.errors, "", "log_id", "bad_encoding", "must be 16 hexadecimal digits");
    const struct span text = field_string(&f, "record", SIZE_MAX);
    if (f.errors->count == 0 &&
        (base64_decode(text, &record) != OK || !is_intact_record(buf_span(&record))))
        field_error_add(f.errors, "", "record", "bad_encoding",
                        "must be a log record with valid checksums, in base64");
    struct act act = {0};
    if (call_actor(c, &act.actor) && call_is_valid(c))
        restore(c, log_id, buf_span(&record), &act);
    buf_release(&record);
}
