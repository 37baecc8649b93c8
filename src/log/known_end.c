/* The file `durable`: u64 position, u64 checksum of the position. */
#include "log/known_end.h"
#include "log/checkpoint_file.h"
#include "log/log_int.h"

#include "base/hash.h"
#include "base/le.h"

#include <errno.h>

#define KNOWN_END_FILE "durable"
#define FILE_BYTES 16

static void write_position(const struct log_io *io, void *io_ctx, uint64_t position) {
    int handle = io->open(io_ctx, KNOWN_END_FILE, false, 0);
    if (handle == -ENOENT)
        handle = io->open(io_ctx, KNOWN_END_FILE, true, FILE_BYTES);
    if (handle < 0)
        return;
    uint8_t p[FILE_BYTES];
    le_put64(p, position);
    le_put64(p + 8, hash64(span_of(p, 8), 0));
    (void)io->write(io_ctx, handle, 0, p, sizeof p);
    io->close(io_ctx, handle);
}

void known_end_note(const struct log *log) {
    if (log->batch_ends_with_mark && !log->skip_sync && log->copier == NULL)
        write_position(log->io, log->io_ctx, log->written_end);
}

static uint64_t read_position(const struct log_io *io, void *io_ctx) {
    int handle = io->open(io_ctx, KNOWN_END_FILE, false, 0);
    if (handle < 0)
        return 0;
    uint8_t p[FILE_BYTES];
    int e = io->read(io_ctx, handle, 0, p, sizeof p);
    io->close(io_ctx, handle);
    return e == 0 && le_get64(p + 8) == hash64(span_of(p, 8), 0) ? le_get64(p) : 0;
}

struct known_end known_end_read(const struct log_io *io, void *io_ctx) {
    const struct known_end noted = {read_position(io, io_ctx), KNOWN_END_FILE};
    const struct known_end checkpoint = {checkpoint_log_end(io, io_ctx), CHECKPOINT_FILE};
    return noted.position >= checkpoint.position ? noted : checkpoint;
}

bool known_end_is_beyond(struct known_end known, uint64_t end) {
    return end + FRAME_HEADER_BYTES < known.position;
}
