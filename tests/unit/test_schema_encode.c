/* Edited records: the Avro encoder and the JSON Schema validator. Single quotes stand for double ones. */
#include "check.h"

#include "model/schema/encode.h"

#include <stdio.h>

static struct buf out;
static char error[400];

static struct span quoted(const char *text, char copy[static 1024]) {
    snprintf(copy, 1024, "%s", text);
    for (char *p = copy; (p = strchr(p, '\'')) != NULL;)
        *p = '"';
    return span_str(copy);
}

static void set_error(bool ok, const struct violation *v) {
    snprintf(error, sizeof error, "%s %s", ok ? "ok" : v->path, ok ? "" : v->reason);
}

static void edit(enum payload_format format, const char *schema, struct span data,
                 const char *json) {
    char texts[2][1024];
    struct payload_decoder decoder = {0};
    struct decoded_payload p = {.format = format, .frame.data = data};
    struct violation v;
    payload_decode(&decoder, quoted(schema, texts[0]), &p);
    CHECK(!p.is_error);
    buf_clear(&out);
    set_error(payload_encode(&p, data, quoted(json, texts[1]), &out, &v), &v);
    payload_decoder_release(&decoder);
}

static bool says(const char *start) {
    bool is_expected = strncmp(error, start, strlen(start)) == 0;
    if (!is_expected)
        fprintf(stderr, "expected \"%s\", got \"%s\"\n", start, error);
    return is_expected;
}

#define BYTES(literal)                                                                             \
    { (const uint8_t *)(literal), sizeof(literal) - 1 }
#define RECORD(a, b)                                                                               \
    "{'type':'record','name':'R','fields':[{'name':'a','type':" a "},{'name':'b','type':" b "}]}"
#define MONEY "{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}"
#define NUMBERS "{'type':'array','items':['int','long']}"

static void avro_keeps_bytes_and_branches(void) {
    static const struct {
        const char *schema, *json;
        struct span before, after;
    } cases[] = {
        {RECORD("'float'", "'int'"), "{'b':2,'a':'NaN'}", BYTES("\1\2\xc0\xff\2"),
         BYTES("\1\2\xc0\xff\4")},
        {RECORD(NUMBERS, "'int'"), "{'a':[1],'b':2}", BYTES("\1\4\2\2\0\2"), BYTES("\1\4\2\2\0\4")},
        {NUMBERS, "[2,3]", BYTES("\6\0\2\2\4\0\6\0"), BYTES("\4\2\4\0\6\0")},
        {NUMBERS, "[5,1]", BYTES("\1\4\2\2\0"), BYTES("\4\0\12\2\2\0")},
        {"{'type':'map','values':['int','long']}", "{'n':1,'k':7}", BYTES("\2\2k\2\2\0"),
         BYTES("\4\2n\0\2\2k\2\16\0")},
        {"['int','long']", "2", BYTES("\2\2"), BYTES("\2\4")},
        {"['int','long']", "2147483648", BYTES("\0\2"), BYTES("\2\x80\x80\x80\x80\x10")},
        {"['null','bytes','string']", "'abcd'", BYTES("\0"), BYTES("\4\10abcd")},
        {"'long'", "-9223372036854775808", BYTES("\0"),
         BYTES("\xff\xff\xff\xff\xff\xff\xff\xff\xff\1")},
        {"'double'", "'-Infinity'", BYTES("\0\0\0\0\0\0\0\0"), BYTES("\0\0\0\0\0\0\xf0\xff")},
        {MONEY, "1.28", BYTES("\2\0"), BYTES("\4\0\x80")},
        {MONEY, "-128e-2", BYTES("\2\0"), BYTES("\2\x80")},
        {RECORD("'bytes','default':'\\u00ff'", "'int'"), "{'b':1}", BYTES("\0\2"),
         BYTES("\2\xff\2")},
        {"'bytes'", "'bmV3'", BYTES("raw"), BYTES("new")},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        edit(PAYLOAD_AVRO, cases[i].schema, cases[i].before, cases[i].json);
        CHECK(says("ok") && span_equal(buf_span(&out), cases[i].after));
    }
}

static void avro_names_the_field_and_the_reason(void) {
    static const char *const cases[][3] = {
        {"'int'", "2147483648", "payload must be an integer of at most 32 bits"},
        {"'long'", "1.5", "payload must be an integer"},
        {"['null','string']", "123", "payload must be of type null or string; digits need quotes"},
        {"['null','float']", "1e39", "payload is too large for a float"},
        {"'bytes'", "'a'", "payload must be base64"},
        {"['null',{'type':'fixed','name':'F','size':2}]", "'YQ=='", "payload must be 2 bytes"},
        {"{'type':'enum','name':'E','symbols':['A','B']}", "'C'", "payload must be one of A, B"},
        {"{'type':'string','logicalType':'uuid'}", "'x'", "payload must be a UUID"},
        {MONEY, "0.001", "payload must have at most 2 decimal places"},
        {MONEY, "1000", "payload must have at most 3 digits before"},
        {RECORD("'null'", "'int'"), "{'a':null}", "payload.b is required"},
        {RECORD("'null'", "'int'"), "{'a':null,'b':0,'c.d':1}", "payload.\"c.d\" is not a field"},
        {"['null'," RECORD("'null'", NUMBERS) "]", "{'a':null,'b':[1,'x']}",
         "payload.b.1 must be of type int or long"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        edit(PAYLOAD_AVRO, cases[i][0], span_of("", 1), cases[i][1]);
        CHECK(says(cases[i][2]));
    }
}

static void a_json_record_with_an_avro_schema(void) {
    static const char *const cases[][2] = {{"{'b':2,'extra':1}", "ok"},
                                           {"{'b':'2','extra':1}", "payload.b must be of type int"},
                                           {"{'extra':1}", "payload.b is required"},
                                           {"{'b':1,'new':1}", "payload.new is not a field"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char texts[3][1024];
        struct violation v;
        set_error(payload_check_json_record(quoted(RECORD("['null','string']", "'int'"), texts[0]),
                                            quoted("{'b':1,'extra':1}", texts[1]),
                                            quoted(cases[i][0], texts[2]), &v),
                  &v);
        CHECK(says(cases[i][1]));
    }
}

#define DRAFT_2020 "'$schema':'https://json-schema.org/draft/2020-12/schema',"

/* Each schema with a value that conforms, one that does not, and the error. */
static void json_schema_keywords(void) {
    static const char *const cases[][4] = {
        {"{'type':['integer','null']}", "1.0", "1.5", "payload must be of type integer or null"},
        {"{'enum':[{'a':1,'b':2}]}", "{'b':2.0,'a':1}", "{'a':1}", "payload must be one of"},
        {"{'maximum':18446744073709551615}", "1e19", "18446744073709551616",
         "payload must be at most"},
        {"{'minimum':0,'exclusiveMinimum':true}", "0.1", "0", "payload must be greater than 0"},
        {"{'multipleOf':0.01}", "19.99", "0.001", "payload must be a multiple of 0.01"},
        {"{'maxLength':1}", "'\\u00e9'", "'ab'", "payload must have at most 1 character"},
        {"{'pattern':'^\\\\u0061$'}", "'a'", "'a\\n'", "payload must match"},
        {"{'items':[{}],'additionalItems':false}", "[1]", "[1,2]", "payload.1 is not allowed"},
        {"{'prefixItems':[{}],'items':{'const':2}}", "[1,2]", "[2,1]", "payload.1 must be 2"},
        {"{'contains':{'const':1},'maxContains':1}", "[1,2]", "[1,1]",
         "payload must have at most 1 matching"},
        {"{'uniqueItems':true}", "[0,false]", "[{'a':1},{'a':1.0}]", "payload must have unique"},
        {"{'dependencies':{'a':['b']}}", "{'b':1}", "{'a':1}", "payload.b is required"},
        {"{'propertyNames':{'maxLength':1}}", "{'a':1}", "{'ab':1}",
         "payload.ab is not an allowed"},
        {"{'patternProperties':{'^x':{}},'allOf':[{'properties':{'a':{}}}],'additionalProperties':false}",
         "{'xa':1}", "{'a':1}", "payload.a is not allowed"},
        {"{'anyOf':[{'properties':{'a':{}}},{'properties':{'b':false}}],'unevaluatedProperties':false}",
         "{'a':1}", "{'b':1}", "payload.b is not allowed"},
        {"{'oneOf':[{'type':'null'},{'required':['a'],'type':'object'}]}", "null", "{}",
         "payload.a is required"},
        {"{'oneOf':[{'minimum':1},{'minimum':2}]}", "1", "2", "payload must match only one"},
        {"{'if':{'minimum':1},'then':{'not':{'const':2}},'else':false}", "1", "2",
         "payload must not match"},
        {"{'$ref':'#/definitions/a~1b','maximum':0,'definitions':{'a/b':{'const':1}}}", "1", "0",
         "payload must be 1"},
        {"{" DRAFT_2020 "'$ref':'#n','maximum':0,'$defs':{'a':{'$anchor':'n'}}}", "0", "1",
         "payload must be at most 0"},
        {"'http://h/b',{'const':1},{'$id':'http://h/x/a','items':{'$ref':'../b'}}", "[1]", "[2]",
         "payload.0 must be 1"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        edit(PAYLOAD_JSON, cases[i][0], span_str("0"), cases[i][1]);
        CHECK(says("ok"));
        edit(PAYLOAD_JSON, cases[i][0], span_str("0"), cases[i][2]);
        CHECK(says(cases[i][3]));
    }
}

static void an_undecidable_schema_never_passes(void) {
    static const char *const schemas[] = {
        "",
        "{'not':{'$dynamicRef':'#a'}}",
        "{'anyOf':[{'$ref':'other.json'},true]}",
        "{'$schema':'http://json-schema.org/draft-03/schema#'}",
        "{'if':{'type':'text'}}",
        "{'items':{'not':{'pattern':'('}}}",
        "{'items':{'not':{'pattern':'^(a+)+$'}}}",
        "{'$ref':'#'}",
    };
    for (size_t i = 0; i < sizeof schemas / sizeof schemas[0]; i++) {
        edit(PAYLOAD_JSON, schemas[i], span_str("0"),
             "['aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab']");
        CHECK(says("payload cannot be validated"));
    }
    /* Every level doubles the work. */
    edit(PAYLOAD_JSON, "{'items':{'allOf':[{'$ref':'#'},{'$ref':'#'}]}}", span_str("0"),
         "[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]");
    CHECK(says("payload cannot be validated: it takes too long"));
}

int main(void) {
    buf_init(&out, SIZE_MAX);
    RUN(avro_keeps_bytes_and_branches);
    RUN(avro_names_the_field_and_the_reason);
    RUN(a_json_record_with_an_avro_schema);
    RUN(json_schema_keywords);
    RUN(an_undecidable_schema_never_passes);
    buf_release(&out);
    return check_done();
}
