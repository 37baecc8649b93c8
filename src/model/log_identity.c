#include "model/log_identity.h"

#include "base/le.h"

#include <string.h>

#define TIME_MASK ((UINT64_C(1) << 60) - 1) /* sums of a few such times do not overflow */
#define FLAG_HOLDS_OUTBOUND 1

static int64_t get_time(const uint8_t *p) {
    return (int64_t)(le_get64(p) & TIME_MASK);
}

bool follower_name_is_valid(struct span name) {
    for (size_t i = 0; i < name.n; i++)
        if (name.p[i] < ' ' || name.p[i] > '~')
            return false;
    return name.n > 0 && name.n <= FOLLOWER_NAME_MAX;
}

/* Without a list, `followed_at` stands for one unnamed follower. */
static bool needs_follower_list(const struct log_identity *identity) {
    const struct follower_entry *f = identity->followers;
    if (identity->followed_at == 0)
        return identity->follower_count > 0;
    return identity->follower_count != 1 || strcmp(f->name, FOLLOWER_UNNAMED) != 0 ||
           !f->has_backup || f->at != identity->followed_at || f->folder_id != 0;
}

static size_t put_followers(uint8_t *out, const struct log_identity *identity) {
    size_t n = 0;
    out[n++] = (uint8_t)identity->follower_count;
    for (size_t i = 0; i < identity->follower_count; i++) {
        const struct follower_entry *f = &identity->followers[i];
        const size_t name_bytes = strlen(f->name);
        le_put64(out + n, (uint64_t)f->at);
        le_put64(out + n + 8, f->folder_id);
        out[n + 16] = f->has_backup;
        out[n + 17] = (uint8_t)name_bytes;
        memcpy(out + n + FOLLOWER_FIXED_BYTES, f->name, name_bytes);
        n += FOLLOWER_FIXED_BYTES + name_bytes;
    }
    return n;
}

/* Returns the bytes after the list. Stops at an invalid entry, and then returns none. */
static struct span get_followers(struct span list, struct log_identity *ret) {
    if (list.n == 0 && ret->followed_at != 0)
        ret->followers[ret->follower_count++] =
            (struct follower_entry){FOLLOWER_UNNAMED, true, ret->followed_at, 0};
    if (list.n == 0)
        return list;
    size_t n = 1;
    while (ret->follower_count < list.p[0]) {
        if (n + FOLLOWER_FIXED_BYTES > list.n || ret->follower_count == FOLLOWERS_MAX)
            return (struct span){0};
        const uint8_t *p = list.p + n;
        const struct span name = span_of(p + FOLLOWER_FIXED_BYTES, p[17]);
        n += FOLLOWER_FIXED_BYTES + name.n;
        if (n > list.n || !follower_name_is_valid(name))
            return (struct span){0};
        struct follower_entry *f = &ret->followers[ret->follower_count++];
        *f = (struct follower_entry){
            .at = get_time(p), .folder_id = le_get64(p + 8), .has_backup = p[16] != 0};
        memcpy(f->name, name.p, name.n);
    }
    return span_of(list.p + n, list.n - n);
}

static size_t put_upload(uint8_t *out, const struct upload_state *upload) {
    const size_t name_bytes = strlen(upload->name);
    le_put64(out, (uint64_t)upload->backup_at);
    le_put64(out + 8, (uint64_t)upload->awaited_since);
    out[16] = (uint8_t)name_bytes;
    memcpy(out + UPLOAD_FIXED_BYTES, upload->name, name_bytes);
    return UPLOAD_FIXED_BYTES + name_bytes;
}

static struct upload_state get_upload(struct span data) {
    struct upload_state upload = {0};
    if (data.n < UPLOAD_FIXED_BYTES)
        return upload;
    const struct span name = span_of(data.p + UPLOAD_FIXED_BYTES, data.p[16]);
    if (UPLOAD_FIXED_BYTES + name.n > data.n || !follower_name_is_valid(name))
        return upload;
    upload.backup_at = get_time(data.p);
    upload.awaited_since = get_time(data.p + 8);
    memcpy(upload.name, name.p, name.n);
    return upload;
}

/* The flags follow the upload, which has an empty name if none is expected. */
static uint8_t get_flags(struct span data) {
    if (data.n < UPLOAD_FIXED_BYTES)
        return 0;
    const size_t offset = UPLOAD_FIXED_BYTES + (size_t)data.p[16];
    return offset < data.n ? data.p[offset] : 0;
}

size_t log_identity_put(uint8_t out[static LOG_IDENTITY_BYTES_MAX],
                        const struct log_identity *identity) {
    const struct clock_state *c = &identity->clock;
    le_put64(out, identity->log_id);
    le_put64(out + 8, identity->generation);
    le_put64(out + 16, (uint64_t)identity->forked_at);
    le_put64(out + 24, (uint64_t)identity->backup_at);
    le_put64(out + 32, (uint64_t)c->seen_at);
    le_put64(out + 40, (uint64_t)c->grace_since);
    le_put64(out + 48, (uint64_t)c->jump_ms);
    le_put64(out + 56, (uint64_t)c->reset_at);
    le_put64(out + 64, (uint64_t)c->restored_before);
    le_put64(out + 72, (uint64_t)identity->followed_at);
    const bool needs_upload = upload_is_expected(&identity->upload) || identity->holds_outbound;
    if (needs_follower_list(identity) || needs_upload) {
        size_t n = LOG_IDENTITY_FOLLOWED_BYTES;
        n += put_followers(out + n, identity);
        if (needs_upload)
            n += put_upload(out + n, &identity->upload);
        if (identity->holds_outbound)
            out[n++] = FLAG_HOLDS_OUTBOUND;
        return n;
    }
    if (identity->followed_at != 0)
        return LOG_IDENTITY_FOLLOWED_BYTES;
    return c->seen_at || c->restored_before ? LOG_IDENTITY_CLOCK_BYTES : LOG_IDENTITY_BYTES;
}

bool log_identity_get(struct span data, struct log_identity *ret) {
    if (data.p == NULL || data.n < LOG_IDENTITY_BYTES)
        return false;
    *ret = (struct log_identity){.log_id = le_get64(data.p),
                                 .generation = le_get64(data.p + 8),
                                 .forked_at = (int64_t)le_get64(data.p + 16),
                                 .backup_at = (int64_t)le_get64(data.p + 24)};
    if (data.n >= LOG_IDENTITY_CLOCK_BYTES)
        ret->clock = (struct clock_state){.seen_at = get_time(data.p + 32),
                                          .grace_since = get_time(data.p + 40),
                                          .jump_ms = get_time(data.p + 48),
                                          .reset_at = get_time(data.p + 56),
                                          .restored_before = get_time(data.p + 64)};
    if (data.n >= LOG_IDENTITY_FOLLOWED_BYTES) {
        ret->followed_at = get_time(data.p + 72);
        const struct span rest = get_followers(
            span_of(data.p + LOG_IDENTITY_FOLLOWED_BYTES, data.n - LOG_IDENTITY_FOLLOWED_BYTES),
            ret);
        ret->upload = get_upload(rest);
        ret->holds_outbound = (get_flags(rest) & FLAG_HOLDS_OUTBOUND) != 0;
    }
    return true;
}
