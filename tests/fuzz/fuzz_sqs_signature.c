/* Whatever a request says of its signature, the canonical request has its lines, and lies in no other memory. */
#include "checks.h"

#include "http/request.h"
#include "protocols/sqs/signature.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct request *r) {
    struct buf memory, out;
    struct signature s;
    buf_init(&memory, SIZE_MAX);
    buf_init(&out, SIZE_MAX);
    if (signature_read(r, &memory, &s) == NULL && s.key.n > 0) {
        touch(s.key);
        touch(s.hex);
        signature_canonical(r, &s, span_str("HASH"), &out);
        size_t lines = 0, headers = 1;
        for (size_t i = 0; i < out.n; i++)
            lines += out.p[i] == '\n';
        for (size_t i = 0; i + 1 < s.headers.n; i++)
            headers += s.headers.p[i] == ';';
        assert(lines == 5 + headers);
        assert(memcmp(out.p + out.n - 5, "\nHASH", 5) == 0);
    }
    buf_release(&memory);
    buf_release(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const struct request_wants wants;
    struct request_parser *parser = request_parser_new(1000, &wants);
    struct request request;
    struct request_failure failure;
    if (request_parse(parser, span_of(data, size), &request, &failure) == PARSED_WHOLE)
        check(&request);
    request_parser_free(parser);
    return 0;
}
