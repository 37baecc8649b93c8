/* The lists and limits are those of the releases, so they stay correct when this program's grow. */
#include "cli/transfer/downgrade.h"

#include "base/json_member.h"
#include "model/metadata/envelope.h"

#include <string.h>
#include <sys/param.h>

const char *const release_names[] = {"0.1", "0.2", "0.3", "0.4",  "0.5",  "0.6",
                                     "0.7", "0.8", "0.9", "0.10", "0.11", NULL};
static const char *const release_commits[] = {"0d395d0",  "5a42c74",  "d9e4408e", "22a81d51",
                                              "2b1f3a20", "21e1b961", "0160b8b8", "fc12afc5",
                                              "651b0673", "1c7c6cb1", "c09350311"};

const char *release_name_of_commit(const char *text) {
    for (size_t i = 0; release_names[i] != NULL; i++) {
        if (strcmp(text, release_commits[i]) == 0)
            return release_names[i];
    }
    return text;
}

/* Members that are copied unchanged. */
static const char *const first_members[] = {
    "id",          "queue",      "payload",       "payload_base64", "masked",     "retry_count",
    "max_retries", "last_error", "created_at",    "created_at_ms",  "updated_at", "updated_at_ms",
    "ttl_ms",      "deliveries", "error_class",   "detail",         "died_at",    "died_at_ms",
    "parent_id",   "edited_to",  "redrive_count", "origin_queue",   NULL};
static const char *const second_members[] = {"origin_id", NULL};
static const char *const third_members[] = {
    "source_base64", "header_list", "payload_null", "key_base64", "publish_id",
    "source_queue",  NULL};
static const char *const death_members[] = {
    "dead_seq",          "first_failed_at", "first_failed_at_ms", "last_failed_at",
    "last_failed_at_ms", "worker",          "worker_version",     NULL};

static const struct limits {
    const char *const *added_members;
    size_t key_bytes, headers_bytes, properties_bytes;
    int64_t priority;
} limits[] = {
    [RELEASE_0_1] = {first_members, 255, 64 * 1024, 32 * 1024, 9},
    [RELEASE_0_2] = {second_members, 255, 1024 * 1024, 128 * 1024, 255},
    [RELEASE_0_3] = {third_members, SIZE_MAX, SIZE_MAX, SIZE_MAX, 255},
};

struct rewrite {
    const struct json *letter;
    enum release release;
    struct json_writer writer;
    bool is_lossy;
};

static struct span text_of(const struct json *object, const char *name) {
    const struct json *member = json_get(object, name);
    return json_is(member, JSON_STRING) ? json_string(member) : (struct span){0};
}

static void put_exact(struct json_writer *w, const struct json *value) {
    json_put_raw(w, (struct span){0});
    json_dump_exact(value, w->out);
}

static void copy_members(struct json_writer *w, const struct json *object,
                         const char *const *names) {
    for (; *names != NULL; names++) {
        const struct json *member = json_get(object, *names);
        if (member != NULL) {
            json_name(w, *names);
            put_exact(w, member);
        }
    }
}

static void put_key(struct rewrite *r) {
    struct span key = text_of(r->letter, "key");
    if (key.n > limits[r->release].key_bytes)
        r->is_lossy = true;
    else if (key.n > 0)
        member_put_text(&r->writer, "key", key);
    r->is_lossy |= r->release < RELEASE_0_3 && json_get(r->letter, "key_base64") != NULL;
}

static void put_priority(struct rewrite *r) {
    const struct json *priority = json_get(r->letter, "priority");
    if (json_is(priority, JSON_INTEGER))
        member_put_number(&r->writer, "priority",
                          (uint64_t)MIN(json_integer(priority), limits[r->release].priority));
}

static void put_headers(struct rewrite *r) {
    const struct json *headers = json_get(r->letter, "headers");
    if (headers == NULL)
        return;
    struct buf text = {.max = SIZE_MAX};
    json_dump_exact(headers, &text);
    if (text.n <= limits[r->release].headers_bytes) {
        json_name(&r->writer, "headers");
        json_put_raw(&r->writer, buf_span(&text));
    } else {
        r->is_lossy = true;
    }
    buf_release(&text);
}

/* Before record format 3, an envelope has no flags and no native part, and needs a routing key. */
static void pack_old_envelope(struct rewrite *r, struct envelope *v, struct buf *out) {
    r->is_lossy |= v->native.n > 0 || (v->flags & ENVELOPE_NULL_PAYLOAD);
    v->flags = 0;
    v->native = (struct span){0};
    if (v->properties.n > limits[r->release].properties_bytes) {
        v->properties = (struct span){0};
        r->is_lossy = true;
    }
    if (v->key_count == 0)
        v->keys[v->key_count++] = span_cut_utf8(text_of(r->letter, "queue"), ENVELOPE_TEXT);
    envelope_pack(out, v);
}

static void put_envelope(struct rewrite *r) {
    struct span encoded = text_of(r->letter, "envelope_base64");
    struct buf packed = {.max = SIZE_MAX}, old = {.max = SIZE_MAX};
    struct envelope v;
    if (r->release < RELEASE_0_3 && encoded.n > 0 && base64_decode(encoded, &packed) == OK &&
        envelope_unpack(buf_span(&packed), &v) == OK) {
        pack_old_envelope(r, &v, &old);
        json_name(&r->writer, "envelope_base64");
        json_put_base64(&r->writer, buf_span(&old));
    } else if (json_get(r->letter, "envelope_base64") != NULL) {
        member_put_text(&r->writer, "envelope_base64", encoded);
    }
    buf_release(&old);
    buf_release(&packed);
}

static void put_death(struct rewrite *r) {
    int reason = reason_parse(text_of(r->letter, "reason"));
    json_name(&r->writer, "reason");
    json_put_str(
        &r->writer,
        reason_name(reason < 0 || reason > REASON_MANUAL ? REASON_MANUAL : (enum reason)reason));
    json_name(&r->writer, "death");
    json_begin(&r->writer, '{');
    copy_members(&r->writer, json_get(r->letter, "death"), death_members);
    json_end(&r->writer, '}');
}

static void copy_members_except(struct json_writer *w, const struct json *object,
                                const char *const *names) {
    for (size_t i = 0; i < json_count(object); i++) {
        if (span_is_one_of(json_name_at(object, i), names))
            continue;
        json_name(w, (const char *)json_name_at(object, i).p);
        put_exact(w, json_member_at(object, i));
    }
}

static void put_attempts(struct rewrite *r) {
    const struct json *attempts = json_get(r->letter, "attempts");
    if (!json_is(attempts, JSON_ARRAY))
        return;
    json_name(&r->writer, "attempts");
    json_begin(&r->writer, '[');
    for (size_t i = 0; i < json_count(attempts); i++) {
        int event = event_parse(text_of(json_at(attempts, i), "event"));
        if (r->release < RELEASE_0_4 && (event < 0 || event > EVENT_DEAD_LETTERED))
            continue;
        json_begin(&r->writer, '{');
        copy_members_except(&r->writer, json_at(attempts, i),
                            (const char *const[]){"excuse", NULL});
        json_end(&r->writer, '}');
    }
    json_end(&r->writer, ']');
}

bool downgrade_letter(const struct json *letter, enum release release, struct buf *out) {
    struct rewrite r = {.letter = letter, .release = release};
    json_writer_init(&r.writer, out);
    json_begin(&r.writer, '{');
    if (release >= RELEASE_0_7) {
        copy_members_except(&r.writer, letter, (const char *const[]){"has_own_max_retries", NULL});
        json_end(&r.writer, '}');
        return false;
    }
    if (release >= RELEASE_0_4) {
        copy_members_except(&r.writer, letter,
                            (const char *const[]){"has_own_max_retries", "attempts", NULL});
    } else {
        for (size_t i = 0; i <= (size_t)release; i++)
            copy_members(&r.writer, letter, limits[i].added_members);
        put_key(&r);
        put_priority(&r);
        put_headers(&r);
        put_envelope(&r);
        put_death(&r);
    }
    put_attempts(&r);
    json_end(&r.writer, '}');
    return r.is_lossy;
}
