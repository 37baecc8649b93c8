/* A checkpoint's container and rows. The first byte selects what the rest is: a whole file, bytes that overwrite a part
 * of a valid file, or the body of a block. */
#include "engine/admin/checkpoint/rows.h"
#include "log/checkpoint_file.h"
#include "sim/crash_io.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char BODY[] = "the body of a block";

/* Rows that can be read are the same after they were written again. */
static void read_rows(enum block_kind kind, struct span in) {
    struct row row = {0}, written = {0}, again = {0};
    struct buf out;
    buf_init(&out, SIZE_MAX);
    while (in.n > 0 && row_get(&in, kind, &row)) {
        buf_clear(&out);
        row_put(&out, kind, &written, &row);
        struct span encoded = buf_span(&out);
        bool ok = row_get(&encoded, kind, &again);
        assert(ok && encoded.n == 0 && memcmp(row.columns, again.columns, sizeof row.columns) == 0);
        assert(span_equal(row.texts[0], again.texts[0]) &&
               span_equal(row.texts[1], again.texts[1]));
    }
    buf_release(&out);
}

static void write_log_and_checkpoint(struct crash_io *disk) {
    const struct log_config config = {
        .io = &crash_io_table, .io_ctx = disk, .segment_bytes = LOG_SEGMENT_BYTES_MIN};
    struct log *log;
    struct log_findings findings;
    struct log_trouble trouble;
    bool ok = log_open(&config, NULL, &log, &findings, &trouble) == OK;
    assert(ok);
    log_frame_begin(log, log_record_bytes(1, 0));
    uint64_t identity = log_record_append(log, 1, span_str("x"), NULL, 0);
    log_frame_end(log);
    struct checkpoint_writer w;
    ok = log_batch_take(log) && log_batch_write(log) == OK && checkpoint_writer_init(&w, log);
    assert(ok);
    log_batch_done(log);
    struct buf out;
    buf_init(&out, SIZE_MAX);
    checkpoint_writer_start(&w, log, &out);
    size_t block = checkpoint_block_begin(&out, log_end(log), BLOCK_RECORD);
    buf_add_str(&out, BODY);
    checkpoint_block_end(&out, block);
    ok = checkpoint_writer_append(&w, buf_span(&out)) == 0 &&
         checkpoint_writer_publish(&w, log_end(log), identity) == 0;
    assert(ok);
    checkpoint_writer_abandon(&w);
    buf_release(&out);
    log_free(log);
}

/* A file is either refused with a reason, or has the contents that were written. */
static void read_file(struct span in, bool is_patch) {
    struct crash_io *disk = crash_io_new(1);
    write_log_and_checkpoint(disk);
    if (!is_patch)
        crash_io_resize(disk, CHECKPOINT_FILE, 0);
    if (in.n > 1)
        crash_io_poke(disk, CHECKPOINT_FILE, is_patch ? in.p[0] : 0, in.p + 1, in.n - 1);
    struct checkpoint_extent extent;
    const char *problem;
    struct checkpoint_reader *r = checkpoint_reader_new(&crash_io_table, disk, &extent, &problem);
    assert((r == NULL) == (problem != NULL));
    if (r != NULL) {
        struct checkpoint_block block;
        bool ok = checkpoint_reader_next(r, &block);
        assert(ok && span_equal_str(block.body, BODY) && checkpoint_reader_is_at_end(r));
    }
    checkpoint_reader_free(r);
    assert(crash_io_counts(disk).open_files == 0);
    crash_io_free(disk);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    unsigned kind = data[0] % (BLOCK_KIND_END + 1);
    if (kind >= BLOCK_BEGIN && kind < BLOCK_KIND_END)
        read_rows(kind, span_of(data + 1, size - 1));
    else
        read_file(span_of(data + 1, size - 1), kind == 0);
    return 0;
}
