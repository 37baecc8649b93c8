#include "model/export_manifest.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/json.h"

#include <string.h>

#define CHECKSUM_BEFORE ",\"checksum\":\"xxh3:"
#define CHECKSUM_AFTER "\"}"
enum { SUM_BYTES = sizeof(struct letters_sum) };
_Static_assert(sizeof CHECKSUM_BEFORE - 1 + 2 * SUM_BYTES + sizeof CHECKSUM_AFTER - 1 ==
                   LETTERS_CHECKSUM_BYTES,
               "the member that ends a manifest");

/* -- the checksum ---------------------------------------------------------------------------- */

/* The canonical form of XXH3: the high half first, both big-endian. */
struct letters_sum letters_hash(struct span s) {
    struct hash128 h = hash128(s, 0);
    struct letters_sum hash;
    for (int i = 0; i < 8; i++) {
        hash.bytes[i] = (uint8_t)(h.hi >> (56 - 8 * i));
        hash.bytes[8 + i] = (uint8_t)(h.lo >> (56 - 8 * i));
    }
    return hash;
}

static void add_hash(struct letters_sum *sum, const struct letters_sum *hash) {
    uint8_t both[2 * SUM_BYTES];
    memcpy(both, sum->bytes, SUM_BYTES);
    memcpy(both + SUM_BYTES, hash->bytes, SUM_BYTES);
    *sum = letters_hash(span_of(both, sizeof both));
}

void letters_sum_add(struct letters_sum *sum, struct span line) {
    struct letters_sum hash = letters_hash(line);
    add_hash(sum, &hash);
}

/* Appends the checksum of a file: the sum over its letters, then the hash of what stands in the
 * manifest before the checksum. */
void letters_checksum_write(struct letters_sum letters, const struct letters_sum *head,
                            struct buf *out) {
    add_hash(&letters, head);
    buf_add_str(out, CHECKSUM_BEFORE);
    for (int i = 0; i < SUM_BYTES; i++)
        buf_printf(out, "%02x", letters.bytes[i]);
    buf_add_str(out, CHECKSUM_AFTER);
}

/* -- the manifest ---------------------------------------------------------------------------- */

void manifest_write(const struct manifest *m, const struct letters_sum *sum, struct buf *out) {
    char exported_at[TIME_TEXT_SIZE];
    size_t start = out->n;
    struct json_writer w;
    time_format(m->exported_at, exported_at);
    json_writer_init(&w, out);
    json_begin(&w, '{');
    json_name(&w, "nixie_export");
    json_put_i64(&w, LETTERS_FILE_VERSION);
    json_name(&w, "queue");
    json_put_str(&w, m->queue);
    json_name(&w, "count");
    json_put_u64(&w, m->count);
    json_name(&w, "fence");
    json_put_u64(&w, m->fence);
    json_name(&w, "filter");
    if (m->filter != NULL)
        json_put_str(&w, m->filter);
    else
        json_put_null(&w);
    json_name(&w, "exported_at");
    json_put_str(&w, exported_at);
    if (m->damaged > 0) {
        json_name(&w, "damaged");
        json_put_u64(&w, m->damaged);
    }
    if (m->is_any_state) {
        json_name(&w, "any_state");
        json_put_bool(&w, true);
    }
    struct letters_sum head = letters_hash(span_of(out->p + start, out->n - start));
    letters_checksum_write(*sum, &head, out); /* and the object's end */
}
