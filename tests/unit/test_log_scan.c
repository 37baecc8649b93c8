/* The searches for a frame behind the end of the log. */
#include "check.h"
#include "log/format.h"
#include "log/scan.h"

#include <string.h>

enum { FILE_BYTES = 32 * 1024, SEGMENT_BEGIN = 4 * FILE_BYTES };

static uint8_t file[FILE_BYTES];

static int read_file(void *ctx, int handle, int64_t offset, void *p, size_t n) {
    (void)ctx;
    (void)handle;
    memcpy(p, file + offset, n);
    return 0;
}

static void put_only_frame(uint64_t offset) {
    const struct frame_header header = {.kind = FRAME_MARK, .position = SEGMENT_BEGIN + offset};
    memset(file, 0, sizeof file);
    frame_header_put(file + offset, &header);
    frame_seal(file + offset, header.position);
}

/* The file spans several reads, so the frame meets every boundary of a read and of a skipped block. */
static void a_frame_among_zeros_is_found_at_any_offset(void) {
    const struct log_io io = {.read = read_file};
    struct window w;
    window_init(&w, &io, NULL);
    for (uint64_t offset = 0; offset + FRAME_HEADER_BYTES <= FILE_BYTES; offset += 8) {
        put_only_frame(offset);
        window_file(&w, 0, FILE_BYTES);
        uint64_t found = 0;
        CHECK(scan_finds_later(&w, SEGMENT_BEGIN, 0, 0, &found));
        CHECK_EQ(found, offset);
        CHECK(!scan_finds_later(&w, SEGMENT_BEGIN, offset + 8, 0, &found));
        CHECK_EQ(scan_last_frame_end(&w, SEGMENT_BEGIN, 0), offset + FRAME_HEADER_BYTES);
    }
    window_release(&w);
}

int main(void) {
    RUN(a_frame_among_zeros_is_found_at_any_offset);
    return check_done();
}
