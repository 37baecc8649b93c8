#include "base/loaded_code.h"

#include "base/number.h"

#include <assert.h>
#include <link.h>
#include <stdio.h>

enum { SEGMENTS_MAX = 256, PREFIX_SIZE = 64, BUILD_ID_BYTES_MAX = 32 };
static_assert(PREFIX_SIZE + 2 * sizeof(uintptr_t) <= LOADED_CODE_TEXT_SIZE, "an offset has room");

static struct code_segment {
    uintptr_t base, start, end;
    char prefix[PREFIX_SIZE]; /* "libc.so.6+0x" */
} segments[SEGMENTS_MAX];
static size_t segment_count;
static char build_id[2 * BUILD_ID_BYTES_MAX + 1] = "unknown";

/* The parts of a note are aligned to four bytes. */
static size_t padded(size_t bytes) {
    return (bytes + 3) / 4 * 4;
}

static void record_build_id(const uint8_t *notes, size_t size) {
    ElfW(Nhdr) note;
    for (size_t at = 0; at + sizeof note <= size;) {
        memcpy(&note, notes + at, sizeof note);
        const size_t content = at + sizeof note + padded(note.n_namesz);
        at = content + padded(note.n_descsz);
        if (note.n_type != NT_GNU_BUILD_ID || note.n_descsz > BUILD_ID_BYTES_MAX || at > size)
            continue;
        memset(build_id, 0, sizeof build_id);
        for (size_t i = 0; i < note.n_descsz; i++)
            number_put_hex(notes[content + i], 2, build_id + 2 * i);
    }
}

static int record_object(struct dl_phdr_info *object, size_t size, void *context) {
    (void)size;
    (void)context;
    const bool is_program = segment_count == 0; /* it comes first */
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *header = &object->dlpi_phdr[i];
        const uintptr_t start = object->dlpi_addr + header->p_vaddr;
        if (header->p_type == PT_NOTE && is_program)
            record_build_id((const uint8_t *)start, header->p_memsz);
        if (header->p_type != PT_LOAD || !(header->p_flags & PF_X) || segment_count == SEGMENTS_MAX)
            continue;
        struct code_segment *s = &segments[segment_count++];
        *s = (struct code_segment){
            .base = object->dlpi_addr, .start = start, .end = start + header->p_memsz};
        (void)snprintf(s->prefix, sizeof s->prefix, "%.60s+0x",
                       is_program ? "nixie" : basename(object->dlpi_name));
    }
    return 0;
}

void loaded_code_record(void) {
    (void)dl_iterate_phdr(record_object, NULL);
}

const char *loaded_code_build_id(void) {
    return build_id;
}

struct span loaded_code_describe(uintptr_t address, char out[static LOADED_CODE_TEXT_SIZE]) {
    for (const struct code_segment *s = segments; s < segments + segment_count; s++) {
        if (address < s->start || address >= s->end)
            continue;
        const uintptr_t offset = address - s->base;
        const size_t length = strlen(s->prefix);
        size_t digits = 1;
        for (uintptr_t rest = offset >> 4; rest > 0; rest >>= 4)
            digits++;
        memcpy(out, s->prefix, length);
        number_put_hex(offset, digits, out + length);
        return span_of(out, length + digits);
    }
    return span_str("unknown");
}
