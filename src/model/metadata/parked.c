#include "model/metadata/parked.h"

#include "model/dialect/text.h"
#include "model/metadata/envelope.h"
#include "model/metadata/told.h"

#include <string.h>
#include <strings.h>

static bool has_parking_name(struct span name) {
    static const char *const words[] = {"parking", "parked", "dlq",   "dead",
                                        "poison",  "error",  "failed"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        for (size_t at = 0, n = strlen(words[i]); at + n <= name.n; at++)
            if (strncasecmp((const char *)name.p + at, words[i], n) == 0)
                return true;
    return false;
}

bool seems_parking_lot(struct span queue, struct span headers, struct span envelope) {
    struct envelope v;
    return has_parking_name(queue) || told_is_failure(headers) ||
           text_contains(headers, "\"x-death\"") ||
           (envelope_unpack(envelope, &v) == OK && v.death_count > 0);
}
