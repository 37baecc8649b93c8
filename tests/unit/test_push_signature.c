/* A known Standard Webhooks signature. */
#include "check.h"

#include "push/signature.h"

static void signs_with_the_decoded_key(void) {
    struct push_key key;
    struct buf out;
    buf_init(&out, SIZE_MAX);
    CHECK(push_key_parse(span_str("whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="), &key));
    push_sign(&key, "msg_1", "1700000000", span_str("{\"a\":1}"), &out);
    CHECK(span_equal_str(buf_span(&out), "v1,AMaOha7DUT/0J0JMycRuYOBSvbx3WtwLd2khXXbaVj4="));
    buf_release(&out);
}

int main(void) {
    RUN(signs_with_the_decoded_key);
    return check_done();
}
