/* Property lists: all of them, some, and those that make no sense. */
#include "check.h"

#include "model/metadata/properties.h"

static struct properties p;

#define READS(bytes) properties_read(span_of(bytes, sizeof(bytes) - 1), &p)

static void none(void) {
    CHECK(properties_read(span_of(NULL, 0), &p) && p.has == 0);
    CHECK(READS("\x00\x00") && p.has == 0 && p.content_type.n == 0);
}

static void some(void) {
    CHECK(READS("\x90\x00\x0atext/plain\x02"));
    CHECK_EQ(p.has, PROPERTY_CONTENT_TYPE | PROPERTY_DELIVERY_MODE);
    CHECK(span_equal_str(p.content_type, "text/plain") && p.delivery_mode == 2);
    CHECK(READS("\x04\x40\x00\x00\x00\x00\x00\x6a\x1d\x9b\x80"));
    CHECK(p.has & PROPERTY_CORRELATION_ID && p.correlation_id.n == 0);
    CHECK_EQ(p.timestamp, 0x6a1d9b80);
}

static const char all[] = "\xff\xfc\x01"
                          "a\x01"
                          "b\x00\x00\x00\x03\x01xV\x01\x09\x01"
                          "c\x01"
                          "d\x01"
                          "e\x01"
                          "f\xff\xff\xff\xff\xff\xff\xff\xff\x01"
                          "g\x01"
                          "h\x01"
                          "i\x01"
                          "j";

static void all_of_them(void) {
    CHECK(READS(all));
    CHECK_EQ(p.has, 0xfffc);
    CHECK(span_equal_str(p.content_type, "a") && span_equal_str(p.content_encoding, "b"));
    CHECK(span_equal_str(p.headers, "\001xV"));
    CHECK(p.delivery_mode == 1 && p.priority == 9 && p.timestamp == UINT64_MAX);
    CHECK(span_equal_str(p.correlation_id, "c") && span_equal_str(p.reply_to, "d"));
    CHECK(span_equal_str(p.expiration, "e") && span_equal_str(p.message_id, "f"));
    CHECK(span_equal_str(p.type, "g") && span_equal_str(p.user_id, "h"));
    CHECK(span_equal_str(p.app_id, "i") && span_equal_str(p.cluster_id, "j"));
}

static void what_makes_no_sense(void) {
    for (size_t n = 1; n < sizeof all - 1; n++)
        CHECK(!properties_read(span_of(all, n), &p));
    CHECK(!properties_read(span_of(all, sizeof all), &p)); /* a byte too many */
    CHECK(!READS("\x00\x01\x00\x00"));                     /* another word of flags */
    CHECK(!READS("\x00\x02"));
    CHECK(!READS("\x20\x00\xff\xff\xff\xff\x00"));
}

#define IS_TABLE(bytes) properties_headers_check(span_of(bytes, sizeof(bytes) - 1))

static void headers(void) {
    CHECK(properties_headers_check(span_of(NULL, 0)));
    CHECK(IS_TABLE("\001xV"));
    CHECK(IS_TABLE("\001at\001\001bb\001\001cB\001\001ds\001\002\001eu\001\002\001fU\001\002"));
    CHECK(IS_TABLE("\001aI1234\001bi1234\001cf1234\001dD12345\001el12345678\001fL12345678"
                   "\001gd12345678\001hT12345678"));
    CHECK(IS_TABLE("\001aS\0\0\0\002hi\001bx\0\0\0\0\001cA\0\0\0\003VtX\001dF\0\0\0\003\001xV"));
    CHECK(!IS_TABLE("\001x"));
    CHECK(!IS_TABLE("\002x"));
    CHECK(!IS_TABLE("\001x?"));
    CHECK(!IS_TABLE("\001aS\0\0\0\003hi"));
    CHECK(!IS_TABLE("\001aS\xff\xff\xff\xffhi"));
    CHECK(!IS_TABLE("\001cA\0\0\0\002Vt"));
    CHECK(!IS_TABLE("\001dF\0\0\0\002\001x"));
    CHECK(!IS_TABLE("\001al1234567"));
}

/* `depth` arrays within one another. */
static bool is_deep_good(unsigned depth) {
    uint8_t bytes[1000] = {1, 'a'};
    size_t n = 2;
    for (unsigned i = 0; i < depth; i++) {
        unsigned rest = 5 * (depth - i - 1);
        const uint8_t head[] = {'A', 0, 0, 0, (uint8_t)rest};
        memcpy(bytes + n, head, sizeof head);
        n += sizeof head;
    }
    return properties_headers_check(span_of(bytes, n));
}

static void headers_are_not_too_deep(void) {
    CHECK(is_deep_good(PROPERTIES_DEPTH_MAX - 1));
    CHECK(!is_deep_good(PROPERTIES_DEPTH_MAX));
}

/* -- headers changed as JSON ----------------------------------------------------------------- */

/* True when the list, shown with the headers `shown`, becomes `expected` with `wanted`. */
static bool becomes(struct span list, const char *shown, const char *wanted, struct span expected) {
    struct buf out;
    buf_init(&out, 10000);
    properties_change_headers(list, span_str(shown), span_str(wanted), &out);
    bool is_so = span_equal(buf_span(&out), expected);
    for (size_t i = 0; !is_so && i < out.n; i++)
        printf("%s%02x", i == 0 ? "# " : " ", out.p[i]);
    if (!is_so)
        printf("\n");
    buf_release(&out);
    return is_so;
}

#define LIST(bytes) span_of(bytes, sizeof(bytes) - 1)

static void changed_headers_keep_all_else(void) {
    /* content type, headers {i: I 7, t: T 5, d: d 1.0, n: l 9}, type */
    const struct span list = LIST("\xa0\x20\002ct\0\0\0\x28"
                                  "\001iI\0\0\0\7"
                                  "\001tT\0\0\0\0\0\0\0\5"
                                  "\001dd\x3f\xf0\0\0\0\0\0\0"
                                  "\001nl\0\0\0\0\0\0\0\x9"
                                  "\002ty");
    const char *shown = "{\"i\":7,\"t\":5,\"d\":1,\"n\":9}";
    CHECK(becomes(list, shown, shown, list));
    /* Each keeps its type, what is gone is gone, what is new comes last. */
    CHECK(becomes(list, shown, "{\"new\":true,\"i\":8,\"t\":6,\"d\":2}",
                  LIST("\xa0\x20\002ct\0\0\0\x23"
                       "\001iI\0\0\0\x8"
                       "\001tT\0\0\0\0\0\0\0\6"
                       "\001dd\x40\0\0\0\0\0\0\0"
                       "\003newt\001"
                       "\002ty")));
    /* A type that cannot hold the value gives way. */
    CHECK(becomes(list, shown, "{\"i\":2147483648,\"t\":-1}",
                  LIST("\xa0\x20\002ct\0\0\0\x16"
                       "\001il\0\0\0\0\x80\0\0\0"
                       "\001tT\xff\xff\xff\xff\xff\xff\xff\xff"
                       "\002ty")));
    CHECK(becomes(list, shown, "", LIST("\xa0\x20\002ct\0\0\0\0\002ty")));
    CHECK(becomes(LIST("\0\x20\002ty"), "", "{\"a\":null}", LIST("\x20\x20\0\0\0\3\001aV\002ty")));
    CHECK(becomes(LIST(""), "", "{\"a\":null}", LIST("")));
}

static void changes_within_tables_and_arrays(void) {
    /* f: {x: I 1, y: T 2}, a: [I 1, S "s"], and a name that JSON cannot show */
    CHECK(becomes(LIST("\x20\0\0\0\0\x32"
                       "\001fF\0\0\0\x12\001xI\0\0\0\1\001yT\0\0\0\0\0\0\0\2"
                       "\001aA\0\0\0\xb"
                       "I\0\0\0\1S\0\0\0\1s"
                       "\001\xffI\0\0\0\1"),
                  "{\"f\":{\"x\":1,\"y\":2},\"a\":[1,\"s\"]}",
                  "{\"f\":{\"x\":3,\"y\":2},\"a\":[1,\"t\",null]}",
                  LIST("\x20\0\0\0\0\x33"
                       "\001fF\0\0\0\x12\001xI\0\0\0\3\001yT\0\0\0\0\0\0\0\2"
                       "\001aA\0\0\0\xc"
                       "I\0\0\0\1S\0\0\0\1tV"
                       "\001\xffI\0\0\0\1")));
}

int main(void) {
    RUN(none);
    RUN(some);
    RUN(all_of_them);
    RUN(what_makes_no_sense);
    RUN(headers);
    RUN(headers_are_not_too_deep);
    RUN(changed_headers_keep_all_else);
    RUN(changes_within_tables_and_arrays);
    return check_done();
}
