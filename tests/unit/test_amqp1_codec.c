/* The AMQP 1.0 codec, against encodings worked out from the standard. */
#include "check.h"

#include "wire/amqp1/convert.h"
#include "wire/amqp1/decimal.h"
#include "wire/amqp1/frame.h"
#include "wire/amqp1/message.h"
#include "wire/amqp1/native.h"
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

static void decimals_keep_their_digits(void) {
    const struct {
        struct span bytes;
        const char *text;
        bool is_canonical;
    } cases[] = {
        {BYTES("\x32\x80\0\1"), "1", true},
        {BYTES("\xb1\x80\x02\xee"), "-7.50", true},
        {BYTES("\x77\xf8\x96\x7f"), "9999999e90", true},
        {BYTES("\0\0\0\1"), "1e-101", true},
        {BYTES("\x31\x60\0\0\0\0\0\5"), "0.005", true},
        {BYTES("\x77\xfb\x86\xf2\x6f\xc0\xff\xff"), "9999999999999999e369", true},
        {BYTES("\x5f\xff\xed\x09\xbe\xad\x87\xc0\x37\x8d\x8e\x63\xff\xff\xff\xff"),
         "9999999999999999999999999999999999e6111", true},
        {BYTES("\x34\0\0\7"), "7000", false},
        {BYTES("\x6c\xbf\xff\xff"), "0", false}, /* eight digits */
        {BYTES("\xf8\0\0\0"), "-Infinity", false},
        {BYTES("\x7e\0\0\0"), "NaN", false},
    };
    struct buf out = {.max = SIZE_MAX};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char memory[AMQP1_DECIMAL_TEXT_SIZE];
        struct span text = amqp1_decimal_format(cases[i].bytes, memory);
        CHECK(span_equal_str(text, cases[i].text));
        buf_clear(&out);
        if (cases[i].is_canonical)
            CHECK(amqp1_decimal_encode(text, cases[i].bytes.n, &out) &&
                  span_equal(buf_span(&out), cases[i].bytes));
    }
    CHECK(amqp1_decimal_encode(span_str("1234567000.0"), 4, &out));
    CHECK(!amqp1_decimal_encode(span_str("12345678"), 4, &out));
    CHECK(!amqp1_decimal_encode(span_str("1e-102"), 4, &out));
    buf_release(&out);
}

/* `json` is NULL if the body must not be decoded. A non-empty `edited` replaces the payload. */
static bool has_json(struct span sections, struct span edited, const char *json) {
    struct amqp1_converter c;
    struct amqp1_message m;
    struct message_new stored;
    struct span id;
    struct buf out = {.max = SIZE_MAX};
    amqp1_converter_init(&c);
    bool is_expected =
        amqp1_message_read(sections, &m) && amqp1_to_model(&c, &m, &stored, &id) == NULL &&
        native_body_to_json(stored.envelope, edited.n > 0 ? edited : stored.payload, &out) ==
            (json != NULL) &&
        span_equal(buf_span(&out), span_str(json));
    buf_release(&out);
    amqp1_converter_release(&c);
    return is_expected;
}

static void bodies_as_json(void) {
    const struct {
        struct span sections;
        const char *json;
    } cases[] = {
        {BYTES("\0\x53\x77\xc1\x0e\4\xa3\1k\x74\xb1\x80\x02\xee\x54\7\xa0\1\xff"),
         "{\"k\":-7.50,\"7\":{\"base64\":\"/w==\"}}"},
        {BYTES("\0\x53\x77\xc1\5\2\xa1\1\0\x45"), "{\"\xef\xbf\xbd\":[]}"},
        {BYTES("\0\x53\x77\xc0\x0a\1\x80\xff\xff\xff\xff\xff\xff\xff\xff"),
         "[18446744073709551615]"},
        {BYTES("\0\x53\x77\x83\0\0\0\0\0\0\3\xe9"), "1.001"},
        {BYTES("\0\x53\x77\0\x53\1\xe0\4\2\x50\1\2"), "[1,2]"},
        {BYTES("\0\x53\x76\xc0\2\1\x41\0\x53\x76\x45\0\x53\x76\xc0\2\1\x40"), "[true,null]"},
        {BYTES("\0\x53\x77\xa1\2{}"), NULL},             /* a string is the payload itself */
        {BYTES("\0\x53\x75\xa0\4\0\x53\x77\x41"), NULL}, /* data that looks like a body */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        CHECK(has_json(cases[i].sections, span_str(""), cases[i].json));
    CHECK(has_json(cases[0].sections, span_str("{}"), NULL));
}

static void the_json_of_a_body_is_bounded(void) {
    struct buf body = {.max = SIZE_MAX};
    amqp1_put_descriptor(&body, AMQP1_VALUE);
    size_t mark = amqp1_begin_list(&body);
    uint32_t count = NATIVE_BODY_JSON_BYTES_MAX / (16 * strlen("false,"));
    for (uint32_t i = 0; i < count; i++)
        buf_add_span(&body, BYTES("\xe0\2\x10\x42")); /* 16 times false */
    amqp1_end_counted(&body, mark, count);
    CHECK(has_json(buf_span(&body), span_str(""), NULL));
    buf_release(&body);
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
    RUN(decimals_keep_their_digits);
    RUN(bodies_as_json);
    RUN(the_json_of_a_body_is_bounded);
    RUN(shared_access_signatures);
    return check_done();
}
