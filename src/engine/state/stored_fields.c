#include "engine/state/stored_fields.h"

#include "base/json_member.h"

static int64_t load(const struct stored_field *f, const void *object, size_t index) {
    const void *p = (const char *)object + f->offset + index * f->stride;
    if (f->size == sizeof(bool))
        return *(const bool *)p;
    return f->size == sizeof(uint32_t) ? *(const uint32_t *)p : *(const int64_t *)p;
}

static void store(const struct stored_field *f, void *object, size_t index, int64_t value) {
    void *p = (char *)object + f->offset + index * f->stride;
    if (f->size == sizeof(bool))
        *(bool *)p = value != 0;
    else if (f->size == sizeof(uint32_t))
        *(uint32_t *)p = (uint32_t)value;
    else
        *(int64_t *)p = value;
}

void stored_fields_write(const struct stored_field *table, const void *object,
                         struct json_writer *w) {
    for (const struct stored_field *f = table; f->name != NULL; f++) {
        size_t count = f->count;
        while (count > 0 && load(f, object, count - 1) == 0)
            count--;
        if (count == 0)
            continue;
        json_name(w, f->name);
        json_begin(w, '[');
        for (size_t i = 0; i < count; i++)
            json_put_i64(w, load(f, object, i));
        json_end(w, ']');
    }
}

void stored_fields_read(const struct stored_field *table, const struct json *from, void *object) {
    for (const struct stored_field *f = table; f->name != NULL; f++) {
        const struct json *values = member_array(from, f->name);
        for (size_t i = 0; i < f->count; i++) {
            const struct json *v = i < json_count(values) ? json_at(values, i) : NULL;
            store(f, object, i, json_is(v, JSON_INTEGER) ? json_integer(v) : 0);
        }
    }
}
