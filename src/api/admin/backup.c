/* A copy of the log from a running server: GET /backup says what it is made of, GET /backup/segments/{number}
 * sends the bytes of a file, as fast as the client reads. Each piece is read on the aside thread.
 * /backup/pins/{name} keeps segments readable meanwhile. POST /backup records that a copy was verified and stored,
 * or that one with an upload begins. */
#include "api/admin/backup.h"

#include "api/admin/backup_pins.h"
#include "api/admin/backup_status.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/view.h"
#include "engine/lineage.h"
#include "http/stream.h"
#include "log/log_copy.h"
#include "log/log_damage.h"
#include "model/backup.h"

#include "base/mem.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { PIECE_BYTES = 256 * 1024 };

/* A file on its way. */
struct sending {
    struct loop_aside aside; /* first */
    struct stream stream;
    struct service *service;
    struct backup_pins *pins;
    uint64_t number;
    struct log_copy *file;
    uint64_t at, end;
    size_t n; /* of the piece */
    int error;
    struct log_damage lost;    /* of the piece */
    bool is_reading;           /* a piece, aside */
    bool is_gone, is_draining; /* meanwhile */
    uint8_t piece[PIECE_BYTES];
};

static void sending_free(struct sending *s) {
    log_copy_free(s->file);
    free(s);
}

static void end(struct sending *s, enum stream_ending ending) {
    stream_end(&s->stream, ending);
    sending_free(s);
}

static void read_piece(struct loop_aside *a) {
    struct sending *s = (struct sending *)a;
    uint64_t left = s->end - s->at;
    s->n = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
    s->error = log_copy_read_tolerantly(s->file, s->at, s->piece, s->n, &s->lost);
}

static void report_lost(const struct sending *s) {
    struct log *log = s->service->log;
    if (s->lost.bytes == 0 || s->number < log_oldest(log))
        return;
    struct log_damage lost = s->lost;
    lost.position += s->number * log_extent(log).segment_bytes;
    log_damage_report(log, lost, "a backup cannot read it");
}

static void go_on(struct sending *s) {
    if (s->is_reading)
        return;
    s->is_reading = true;
    loop_aside(s->service->loop, &s->aside);
}

static void on_read(struct loop_aside *a) {
    struct sending *s = (struct sending *)a;
    s->is_reading = false;
    if (s->is_gone) {
        sending_free(s);
        return;
    }
    if (s->error < 0 || s->is_draining) {
        end(s, STREAM_BREAKS);
        return;
    }
    report_lost(s);
    stream_write(&s->stream, span_of(s->piece, s->n));
    backup_pins_renew(s->pins, s->service->now, s->number);
    s->at += s->n;
    if (s->at == s->end)
        end(s, STREAM_IS_WHOLE);
    else if (stream_has_room(&s->stream))
        go_on(s);
}

static struct sending *sending_of(struct stream *stream) {
    return (struct sending *)(void *)((char *)stream - offsetof(struct sending, stream));
}

static void on_room(struct stream *stream) {
    go_on(sending_of(stream));
}

static void on_closed(struct stream *stream) {
    struct sending *s = sending_of(stream);
    s->is_gone = true;
    if (!s->is_reading)
        sending_free(s);
}

/* Who copies a log goes on later where it stopped. */
static void on_drain(struct stream *stream) {
    struct sending *s = sending_of(stream);
    s->is_draining = true;
    if (!s->is_reading)
        end(s, STREAM_BREAKS);
}

static void send_file(struct call *c, uint64_t number, struct log_copy *file, uint64_t from,
                      uint64_t to) {
    c->reply.content_type = "application/octet-stream";
    if (from == to) {
        log_copy_free(file);
        return;
    }
    struct sending *s = mem_alloc(sizeof *s);
    s->aside = (struct loop_aside){.work = read_piece, .done = on_read};
    s->stream = (struct stream){.more = on_room, .closed = on_closed, .drain = on_drain};
    s->service = c->service;
    s->pins = c->api->backup_pins;
    s->number = number;
    s->file = file;
    s->at = from;
    s->end = to;
    c->reply.stream = &s->stream;
}

/* -- the routes ------------------------------------------------------------------------------ */

void handle_backup(struct call *c) {
    /* call_engine also makes the reply wait until the described log is on disk. */
    const struct log_identity identity = engine_identity(call_engine(c));
    const struct log_extent log = log_extent(c->service->log);
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_number(&w, "segment_bytes", log.segment_bytes);
    view_number(&w, "first_segment", log.first_segment);
    view_number(&w, "last_segment", log.last_segment);
    view_number(&w, "last_segment_bytes", log.last_bytes);
    view_time_as(&w, "at", c->now, VIEW_EXACT);
    backup_id_put(&w, "log_id", identity.log_id);
    view_number(&w, "generation", identity.generation);
    backup_followers_put(c->api, c->now, &w);
    json_end(&w, '}');
}

void handle_backup_segment(struct call *c) {
    static const char *const names[] = {"from", "to", NULL};
    struct span values[2];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    uint64_t number, bytes = 0;
    struct log_copy *file = NULL;
    int e = number_parse(c->key, LIMIT_ID, &number)
                ? backup_pins_open(c->api->backup_pins, number, &file, &bytes)
                : -ENOENT;
    if (e == -ENOENT || e == -ENOSPC) {
        reply_problem(&c->reply, 404, "no such segment", "%s",
                      e == -ENOSPC
                          ? "the segment was compacted, and the server has no room to keep it"
                          : "the segment does not exist or was removed by compaction");
        return;
    }
    if (e < 0) {
        reply_problem(&c->reply, 503, "overloaded", "the segment cannot be opened: %s",
                      strerror(-e));
        return;
    }
    uint64_t to = parameter_number(values[1], "to", 0, bytes, bytes, errors);
    uint64_t from = parameter_number(values[0], "from", 0, to, 0, errors);
    if (call_is_valid(c))
        send_file(c, number, file, from, to);
    else
        log_copy_free(file);
}

void handle_backup_pin(struct call *c) {
    static const char *const names[] = {"first_segment", "last_segment", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    if (!json_is(json, JSON_OBJECT))
        field_error_add(f.errors, "", "body", "wrong_type", "must be an object");
    int64_t first = field_int(&f, "first_segment", 1, UINT32_MAX, 1);
    int64_t last = field_int(&f, "last_segment", first, UINT32_MAX, UINT32_MAX);
    fields_known(&f, names);
    if (call_is_valid(c)) {
        backup_pins_set(c->api->backup_pins, c->now, c->key, (uint64_t)first, (uint64_t)last);
        c->reply.status = 204;
    }
}

void handle_backup_unpin(struct call *c) {
    backup_pins_remove(c->api->backup_pins, c->key);
    c->reply.status = 204;
}

static uint64_t field_id(const struct fields *f, const char *name) {
    uint64_t id = 0;
    struct span text = field_string(f, name, SIZE_MAX);
    if (text.p != NULL && !backup_id_parse(text, &id))
        field_error_add(f->errors, "", name, "bad_encoding", "must be 16 hexadecimal digits");
    return id;
}

/* `follower` is NULL for an ordinary backup, and `upload` is empty for one without an upload. */
static void record(struct call *c, const struct backup *b, const struct follower_entry *follower,
                   struct span upload, bool is_audited, struct span actor) {
    struct engine *engine = call_engine(c);
    if (b->log_id != engine_log_id(engine)) {
        reply_problem(&c->reply, 409, "another log", "the backup is not of this server's log");
        return;
    }
    uint64_t entry = 0;
    enum err e = OK;
    if (follower != NULL) {
        e = engine_note_follower(engine, c->now, follower, is_audited);
        backup_note_progress(c->api, c->now, follower);
    }
    const struct backup_report report = {
        .id = b->id, .snapshot_at = b->at, .is_follower = follower != NULL, .upload = upload};
    if (is_audited)
        e = engine_record_backup(engine, c->now, &report, actor, &entry);
    else if (upload.n > 0)
        e = engine_expect_upload(engine, c->now, upload);
    if (e == ERR_REFUSED) {
        reply_problem(&c->reply, 409, "too many followers",
                      "the server lists at most %d; retire one", FOLLOWERS_MAX);
        return;
    }
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_number(&w, "audit_entry", entry);
    json_end(&w, '}');
}

/* Empty if it is missing or invalid. */
static struct span field_backup_name(const struct fields *f, const char *member) {
    const struct span name = field_string(f, member, FOLLOWER_NAME_MAX);
    if (follower_name_is_valid(name))
        return name;
    if (name.p != NULL)
        field_error_add(f->errors, "", member, "bad_encoding", "must be printable ASCII");
    return (struct span){0};
}

static struct follower_entry field_follower(const struct fields *f, int64_t at) {
    struct follower_entry report = {FOLLOWER_UNNAMED, at != 0, at, field_id(f, "folder_id")};
    const struct span name = field_backup_name(f, "follower");
    if (name.n > 0)
        snprintf(report.name, sizeof report.name, "%.*s", (int)name.n, (const char *)name.p);
    return report;
}

void handle_backup_record(struct call *c) {
    static const char *const names[] = {"log_id",   "backup_id", "at_ms",  "follow",
                                        "follower", "folder_id", "upload", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct backup b = {0};
    b.log_id = field_id(&f, "log_id");
    b.id = field_id(&f, "backup_id");
    b.at = field_int(&f, "at_ms", 0, (int64_t)LIMIT_ID, 0);
    const struct follower_entry follower = field_follower(&f, b.at);
    const struct span upload = field_backup_name(&f, "upload");
    fields_known(&f, names);
    const bool is_follower = field_bool(&f, "follow", false);
    field_require(&f, "log_id");
    if (is_follower && upload.n > 0)
        field_error_add(f.errors, "", "upload", "conflict",
                        "must not be given together with follow");
    if (!is_follower && upload.n == 0)
        field_require(&f, "backup_id");
    field_require(&f, "at_ms");
    struct span actor;
    if (call_actor(c, &actor) && call_is_valid(c))
        record(c, &b, is_follower ? &follower : NULL, upload, json_get(json, "backup_id") != NULL,
               actor);
}

void handle_backup_retire(struct call *c) {
    struct span actor;
    if (!call_actor(c, &actor))
        return;
    const bool is_upload = span_equal_str(c->key, UPLOAD_RETIRE_NAME);
    enum err e = engine_retire_follower(call_engine(c), c->now, c->key, actor);
    if (e == ERR_REFUSED && is_upload)
        e = engine_retire_upload(call_engine(c), c->now, actor);
    if (e == ERR_REFUSED)
        reply_problem(&c->reply, 404, "no such follower", "%s",
                      is_upload ? "no upload is expected" : "nixie backup --followers lists them");
    else if (e != OK)
        reply_error(&c->reply, e);
    else
        c->reply.status = 204;
}
