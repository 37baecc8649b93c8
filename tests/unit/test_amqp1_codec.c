/* The AMQP 1.0 codec, against encodings worked out from the standard. */
#include "check.h"

#include "wire/amqp1/frame.h"
#include "wire/amqp1/message.h"
#include "wire/amqp1/sas.h"
#include "wire/amqp1/writer.h"

#define BYTES(text) span_of((text), sizeof(text) - 1)

static bool is_valid(struct span encoded) {
    struct amqp1_value v;
    return amqp1_read(&encoded, &v) && encoded.n == 0 && amqp1_is_valid(&v);
}

static void integers_of_every_width(void) {
    const struct {
        struct span encoded;
        enum amqp1_type type;
        int64_t value;
    } cases[] = {
        {BYTES("\x43"), AMQP1_UINT, 0},
        {BYTES("\x44"), AMQP1_ULONG, 0},
        {BYTES("\x50\xff"), AMQP1_UBYTE, 255},
        {BYTES("\x51\xff"), AMQP1_BYTE, -1},
        {BYTES("\x52\x80"), AMQP1_UINT, 128},
        {BYTES("\x54\x80"), AMQP1_INT, -128},
        {BYTES("\x55\x7f"), AMQP1_LONG, 127},
        {BYTES("\x60\xff\xfe"), AMQP1_USHORT, 65534},
        {BYTES("\x61\xff\xfe"), AMQP1_SHORT, -2},
        {BYTES("\x70\xff\xff\xff\xff"), AMQP1_UINT, UINT32_MAX},
        {BYTES("\x71\xff\xff\xff\xfd"), AMQP1_INT, -3},
        {BYTES("\x81\x80\0\0\0\0\0\0\0"), AMQP1_LONG, INT64_MIN},
        {BYTES("\x83\0\0\0\0\0\0\1\0"), AMQP1_TIMESTAMP, 256},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct amqp1_value v = amqp1_decode(cases[i].encoded);
        int64_t n = 0;
        CHECK(v.type == cases[i].type && amqp1_integer(&v, &n) && n == cases[i].value);
        CHECK(!is_valid(span_of(cases[i].encoded.p, cases[i].encoded.n - 1)));
    }
    const struct amqp1_value huge = amqp1_decode(BYTES("\x80\x80\0\0\0\0\0\0\0"));
    int64_t n;
    CHECK(!amqp1_integer(&huge, &n));
}

static void descriptors_as_numbers_and_symbols(void) {
    CHECK_EQ(amqp1_decode(BYTES("\0\x53\x24\x45")).number, AMQP1_ACCEPTED);
    CHECK_EQ(amqp1_decode(BYTES("\0\x80\0\0\0\0\0\0\0\x24\x45")).number, AMQP1_ACCEPTED);
    CHECK_EQ(amqp1_decode(BYTES("\0\xa3\x12"
                                "amqp:accepted:list\x45"))
                 .number,
             AMQP1_ACCEPTED);
    CHECK(amqp1_decode(BYTES("\0\xa3\1x\x45")).number == AMQP1_UNKNOWN_DESCRIPTOR);
    const struct amqp1_value outer = amqp1_decode(BYTES("\0\x53\x77\0\x53\x31\x45"));
    CHECK_EQ(amqp1_unwrap(&outer).number, AMQP1_DECLARE);
}

static void containers(void) {
    const struct amqp1_value map =
        amqp1_decode(BYTES("\xc1\x0d\4\xa3\1a\x41\xa1\1b\xe0\3\1\x52\7"));
    const struct amqp1_value array = amqp1_map_get(&map, "b");
    CHECK(amqp1_is_valid(&map) && amqp1_map_get(&map, "a").number == 1);
    CHECK_EQ(amqp1_map_get(&map, "c").type, AMQP1_NULL);
    CHECK_EQ(amqp1_list_field(&array, 0).number, 7);
    CHECK_EQ(amqp1_list_field(&array, 1).type, AMQP1_NULL);
}

static void malformed_containers(void) {
    CHECK(!is_valid(BYTES("\xc0\2\2\x40")));                     /* too few items */
    CHECK(!is_valid(BYTES("\xc0\3\1\x40\x40")));                 /* too many */
    CHECK(!is_valid(BYTES("\xc1\2\1\x40")));                     /* a key without a value */
    CHECK(!is_valid(BYTES("\xf0\0\0\0\5\xff\xff\xff\xff\x40"))); /* four billion nulls */
    CHECK(!is_valid(BYTES("\xc0\2\1\x01")));                     /* an undefined code */
    CHECK(is_valid(BYTES("\xe0\2\3\x40")));
}

static bool is_valid_at_depth(unsigned depth) {
    struct buf out = {.max = SIZE_MAX};
    size_t marks[AMQP1_DEPTH_MAX + 1];
    for (unsigned i = 0; i < depth; i++)
        marks[i] = amqp1_begin_list(&out);
    while (depth-- > 0)
        amqp1_end(&out, marks[depth]);
    bool result = is_valid(buf_span(&out));
    buf_release(&out);
    return result;
}

static void depth_is_bounded(void) {
    CHECK(is_valid_at_depth(AMQP1_DEPTH_MAX));
    CHECK(!is_valid_at_depth(AMQP1_DEPTH_MAX + 1));
}

static void a_frame_has_defaults_and_is_written_in_full(void) {
    struct span in = BYTES("\0\0\0\x11\2\0\0\0\0\x53\x10\xc0\4\1\xa1\1c");
    struct amqp1_frame f;
    CHECK_EQ(amqp1_frame_read(&(struct span){in.p, in.n - 1}, 512, &f), AMQP1_FRAME_INCOMPLETE);
    CHECK_EQ(amqp1_frame_read(&in, 16, &f), AMQP1_FRAME_TOO_LARGE);
    CHECK_EQ(amqp1_frame_read(&in, 512, &f), AMQP1_FRAME_OK);
    CHECK(in.n == 0 && f.open.frame_bytes_max == UINT32_MAX && f.open.channel_max == UINT16_MAX);
    struct buf out = {.max = SIZE_MAX};
    amqp1_frame_write(&f, &out);
    CHECK(span_equal(buf_span(&out),
                     BYTES("\0\0\0\x26\2\0\0\0\0\x53\x10\xd0\0\0\0\x16\0\0\0\x0a\xa1\1c\x40"
                           "\x70\xff\xff\xff\xff\x60\xff\xff\x40\x40\x40\x40\x40\x40")));
    buf_release(&out);
}

static void sections(void) {
    struct amqp1_message m;
    CHECK(amqp1_message_read(BYTES("\0\x53\x75\xa0\1a\0\x53\x75\xa0\0\0\x53\x70\x45"), &m));
    CHECK(m.body_sections == 2 && m.encoded_body.n == 11 && m.header.type == AMQP1_LIST);
    CHECK(!amqp1_message_read(BYTES("\0\x53\x75\xa0\0\0\x53\x70\x45\0\x53\x75\xa0\0"), &m));
    CHECK(!amqp1_message_read(BYTES("\0\x53\x77\x40\0\x53\x77\x40"), &m));
    CHECK(!amqp1_message_read(BYTES("\0\x53\x70\x45\0\x53\x70\x45"), &m));
    CHECK(!amqp1_message_read(BYTES("\0\x53\x75\xa1\0"), &m));
}

static void shared_access_signatures(void) {
    struct sas_token t;
    CHECK(
        sas_token_read(span_str("SharedAccessSignature skn=k&se=5&sig=a%3d&sr=sb%3a%2f%2fh"), &t));
    CHECK(t.expires_at == 5000 && span_equal_str(t.resource, "sb%3a%2f%2fh") &&
          span_equal_str(t.key_name, "k"));
    CHECK(!sas_token_read(span_str("SharedAccessSignature sr=h&sig=a&se=-1"), &t));
    CHECK(!sas_token_read(span_str("SharedAccessSignature sr=h&se=1"), &t));
}

int main(void) {
    RUN(integers_of_every_width);
    RUN(descriptors_as_numbers_and_symbols);
    RUN(containers);
    RUN(malformed_containers);
    RUN(depth_is_bounded);
    RUN(a_frame_has_defaults_and_is_written_in_full);
    RUN(sections);
    RUN(shared_access_signatures);
    return check_done();
}
