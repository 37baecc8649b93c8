/* Signatures of Amazon's requests: what botocore signed, and what is none. */
#include "check.h"

#include "http/request.h"
#include "protocols/sqs/signature.h"
#include "signature_vectors.h"
#include "wire/sqs/sign.h"

#include "base/clock.h"

static const struct request_wants wants;
static struct request_parser *parser;
static struct request request;
static struct buf memory;

static const char *read(const char *text, struct signature *ret) {
    struct request_failure failure;
    request_parser_free(parser);
    parser = request_parser_new(1000, &wants);
    enum parsed parsed = request_parse(parser, span_str(text), &request, &failure);
    CHECK_EQ(parsed, PARSED_WHOLE);
    buf_release(&memory);
    return parsed == PARSED_WHOLE ? signature_read(&request, &memory, ret) : "not parsed";
}

static void what_botocore_signs(void) {
    uint8_t key[SIGN_KEY_BYTES];
    struct buf canonical;
    buf_init(&canonical, SIZE_MAX);
    for (size_t i = 0; i < sizeof vectors / sizeof vectors[0]; i++) {
        const struct vector *v = &vectors[i];
        int before = check_failed_in_case;
        struct signature s = {0};
        CHECK(read(v->request, &s) == NULL);
        CHECK(span_equal_str(s.key, "KEY"));
        CHECK(span_equal_str(s.scope, "20261224/eu-west-1/sqs/aws4_request"));
        CHECK_EQ(s.at, INT64_C(1798110838000));
        CHECK_EQ(s.lives_ms, strstr(v->request, "X-Amz-Expires") != NULL ? 3600000 : 0);
        const struct hex_digest hash = sign_hash(request.body);
        buf_clear(&canonical);
        signature_canonical(&request, &s, span_str(hash.text), &canonical);
        CHECK(span_equal_str(buf_span(&canonical), v->canonical));
        sign_key(span_str(VECTOR_SECRET), s.scope, key);
        const struct hex_digest hex = sign_request(key, s.stamp, s.scope, buf_span(&canonical));
        CHECK(strcmp(hex.text, v->hex) == 0 && sign_is_same(s.hex, &hex));
        if (check_failed_in_case > before)
            printf("# %s: %.*s\n", v->name, (int)canonical.n, (const char *)canonical.p);
    }
    buf_release(&canonical);
}

static void a_signature_is_whole(void) {
    const struct hex_digest hex = sign_hash(span_str("a"));
    CHECK(sign_is_same(span_str(hex.text), &hex));
    CHECK(!sign_is_same(span_of(hex.text, SIGN_HEX_BYTES - 1), &hex));
    CHECK(!sign_is_same(span_of(NULL, 0), &hex));
    struct hex_digest other = hex;
    other.text[SIGN_HEX_BYTES - 1] ^= 1;
    CHECK(!sign_is_same(span_str(other.text), &hex));
}

#define HOST "Host: h\r\nX-Amz-Date: 20261224T111358Z\r\n"
#define SCOPE "KEY/20261224/r/sqs/aws4_request"
#define POST(headers) "POST / HTTP/1.1\r\n" headers "Content-Length: 0\r\n\r\n"
#define SIGNED(credential, headers)                                                                \
    "Authorization: AWS4-HMAC-SHA256 Credential=" credential ",SignedHeaders=" headers             \
    ",Signature=00\r\n"
#define GET(query) "GET /?Action=a&" query " HTTP/1.1\r\nHost: h\r\n\r\n"
#define URL(date, expires)                                                                         \
    "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=" SCOPE "&X-Amz-Date=" date                 \
    "&X-Amz-Expires=" expires "&X-Amz-SignedHeaders=host&X-Amz-Signature=0"

/* The first word is enough to know which text it is. */
static const struct {
    const char *request, *wrong;
} bad[] = {
    {POST(HOST "Authorization: Bearer x\r\n"), "Unsupported"},
    {POST(HOST "Authorization: AWS4-HMAC-SHA256\r\n"), "Authorization header requires 'Cred"},
    {POST(HOST "Authorization: AWS4-HMAC-SHA256 Credential=" SCOPE "\r\n"),
     "Authorization header requires 'Sig"},
    {POST(HOST "Authorization: AWS4-HMAC-SHA256 Credential=" SCOPE ", Signature=0\r\n"),
     "Authorization header requires 'SignedH"},
    {POST("Host: h\r\n" SIGNED(SCOPE, "host")), "Authorization header requires existence"},
    {POST("Host: h\r\nX-Amz-Date: 20261324T111358Z\r\n" SIGNED(SCOPE, "host")), "Date must"},
    {POST("Host: h\r\nX-Amz-Date: 2026\r\n" SIGNED(SCOPE, "host")), "Date must"},
    {POST("Host: h\r\nDate: Thu, 24 Foo 2026 11:13:58 GMT\r\n" SIGNED(SCOPE, "host")), "Date must"},
    {POST(HOST SIGNED("KEY", "host")), "Credential must"},
    {POST(HOST SIGNED("/20261224/r/sqs/aws4_request", "host")), "Credential must"},
    {POST(HOST SIGNED("KEY/20261224/r/sqs/aws4_request/x", "host")), "Credential must"},
    {POST(HOST SIGNED("KEY/20261224/r/s3/aws4_request", "host")), "Credential should"},
    {POST(HOST SIGNED("KEY/20261225/r/sqs/aws4_request", "host")), "Date in"},
    {POST(HOST SIGNED(SCOPE, "x-amz-date;hos;hostt")), "'Host' must"},
    {POST(HOST "X-Amz-Target: AmazonSQS.A\r\n" SIGNED(SCOPE, "host")), "'X-Amz-Target' must"},
    {GET("X-Amz-Algorithm=AWS3"), "Unsupported"},
    {GET(URL("20261224T111358Z", "0")), "X-Amz-Expires"},
    {GET(URL("20261224T111358Z", "604801")), "X-Amz-Expires"},
    {GET(URL("20261224T111358Z", "")), "X-Amz-Expires"},
    {GET("X-Amz-SignedHeaders=host%0A&" URL("20261224T111358Z", "1")), "SignedHeaders"},
    {GET("X-Amz-Credential=K/20261224/%0A/sqs/aws4_request&" URL("20261224T111358Z", "1")),
     "Credential must"},
    {GET(URL("%", "1")), "Authorization header requires existence"},
};

static void what_is_none(void) {
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct signature s = {0};
        const char *wrong = read(bad[i].request, &s);
        bool is_told = wrong != NULL && strncmp(wrong, bad[i].wrong, strlen(bad[i].wrong)) == 0;
        CHECK(is_told);
        if (!is_told)
            printf("# %s\n# is: %s\n", bad[i].request, wrong != NULL ? wrong : "fine");
    }
    struct signature s = {0};
    CHECK(read(POST(HOST), &s) == NULL && s.key.n == 0);
    CHECK(read(GET(URL("20261224T111358Z", "1")), &s) == NULL && s.lives_ms == 1000);
}

/* A request could make the server look for each of many names among many headers. */
static void headers_are_few(void) {
    struct buf text;
    struct signature s = {0};
    buf_init(&text, SIZE_MAX);
    buf_add_str(&text,
                "POST / HTTP/1.1\r\n" HOST "Authorization: AWS4-HMAC-SHA256 Credential=" SCOPE
                ",Signature=0,SignedHeaders=host");
    for (int i = 1; i < SIGNATURE_HEADERS_MAX; i++)
        buf_add_str(&text, ";a");
    size_t n = text.n;
    buf_add(&text, "\r\n\r\n", 5);
    CHECK(read((const char *)text.p, &s) == NULL);
    text.n = n;
    buf_add(&text, ";a\r\n\r\n", 7);
    const char *wrong = read((const char *)text.p, &s);
    CHECK(wrong != NULL && strcmp(wrong, "There are too many SignedHeaders.") == 0);
    buf_release(&text);
}

int main(void) {
    buf_init(&memory, SIZE_MAX);
    RUN(what_botocore_signs);
    RUN(a_signature_is_whole);
    RUN(what_is_none);
    RUN(headers_are_few);
    buf_release(&memory);
    request_parser_free(parser);
    return check_done();
}
