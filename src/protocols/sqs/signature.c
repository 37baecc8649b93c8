#include "protocols/sqs/signature.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/percent.h"
#include "http/query.h"
#include "protocols/sqs/form.h"

#include <stdlib.h>
#include <strings.h>

#define ALGORITHM "AWS4-HMAC-SHA256"
#define LIFE_MAX 604800 /* s of a presigned URL */

/* -- small things ------------------------------------------------------------------------------ */

/* Cuts off what stands before the mark, and the mark; all of it where there is none. */
static struct span cut(struct span *rest, char mark) {
    const uint8_t *end = rest->n > 0 ? memchr(rest->p, mark, rest->n) : NULL;
    size_t n = end == NULL ? rest->n : (size_t)(end - rest->p);
    struct span part = span_of(rest->p, n);
    size_t taken = end == NULL ? n : n + 1;
    *rest = span_of(rest->p + taken, rest->n - taken);
    return part;
}

static bool is_name(struct span a, struct span b) {
    return a.n == b.n && a.n > 0 && strncasecmp((const char *)a.p, (const char *)b.p, a.n) == 0;
}

static bool is_blank(uint8_t c) {
    return c == ' ' || c == '\t';
}

/* -- when ------------------------------------------------------------------------------------------ */

/* "Thu, 24 Dec 2026 11:13:58 GMT", the header Date, as a stamp. Some write the zone as "-0000". */
static bool stamp_of_date(struct span date, char ret[static STAMP_BYTES + 1]) {
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    struct span zone = date.n > 26 ? span_of(date.p + 26, date.n - 26) : span_of(NULL, 0);
    if (!span_equal_str(zone, "GMT") && !span_equal_str(zone, "-0000") &&
        !span_equal_str(zone, "+0000"))
        return false;
    const char *d = (const char *)date.p;
    unsigned month = 0;
    while (month < 12 && memcmp(months + (size_t)3 * month, d + 8, 3) != 0)
        month++;
    month++;
    memcpy(ret, d + 12, 4);
    ret[4] = (char)('0' + month / 10);
    ret[5] = (char)('0' + month % 10);
    memcpy(ret + 6, d + 5, 2);
    ret[8] = 'T';
    memcpy(ret + 9, d + 17, 2);
    memcpy(ret + 11, d + 20, 2);
    memcpy(ret + 13, d + 23, 2);
    ret[15] = 'Z';
    ret[16] = '\0';
    return month <= 12;
}

static bool read_stamp(struct span text, struct signature *ret) {
    if (text.n == STAMP_BYTES)
        memcpy(ret->stamp, text.p, STAMP_BYTES);
    else if (!stamp_of_date(text, ret->stamp))
        return false;
    const char *s = ret->stamp;
    const char plain[] = {s[0], s[1], s[2],  s[3], '-',   s[4],  s[5], '-',   s[6], s[7],
                          ' ',  s[9], s[10], ':',  s[11], s[12], ':',  s[13], s[14]};
    return s[8] == 'T' && s[15] == 'Z' && time_parse(span_of(plain, sizeof plain), &ret->at) == OK;
}

/* -- what it says ------------------------------------------------------------------------------ */

/* A presigned URL can say any bytes. */
static bool is_plain(struct span s) {
    size_t i = 0;
    while (i < s.n && s.p[i] > ' ' && s.p[i] < 127)
        i++;
    return i == s.n;
}

static const char *check_scope(const struct signature *s) {
    struct span rest = s->scope;
    struct span day = cut(&rest, '/'), region = cut(&rest, '/'), service = cut(&rest, '/');
    if (s->key.n == 0 || region.n == 0 || !is_plain(s->scope) ||
        !span_equal_str(rest, "aws4_request"))
        return "Credential must be KEY/YYYYMMDD/REGION/sqs/aws4_request.";
    if (!span_equal_str(service, "sqs") && !span_equal_str(service, "sts"))
        return "Credential should be scoped to correct service: 'sqs'.";
    if (!span_equal(day, span_of(s->stamp, 8)))
        return "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date.";
    return NULL;
}

static bool is_signed(const struct signature *s, const char *name) {
    struct span rest = s->headers;
    while (rest.n > 0) {
        if (is_name(cut(&rest, ';'), span_str(name)))
            return true;
    }
    return false;
}

/* Whoever changes another header on the way changes nothing of what is asked. */
static const char *check_headers(const struct request *r, const struct signature *s) {
    size_t n = 1;
    if (!is_plain(s->headers))
        return "SignedHeaders must be names, separated by semicolons.";
    for (size_t i = 0; i < s->headers.n; i++)
        n += s->headers.p[i] == ';';
    if (n > SIGNATURE_HEADERS_MAX)
        return "There are too many SignedHeaders.";
    if (!is_signed(s, "host"))
        return "'Host' must be a 'SignedHeader' in the AWS Authorization.";
    if (request_header(r, "X-Amz-Target").p != NULL && !is_signed(s, "x-amz-target"))
        return "'X-Amz-Target' must be a 'SignedHeader' in the AWS Authorization.";
    return NULL;
}

static const char *check(const struct request *r, struct span credential, struct span stamp,
                         struct signature *ret) {
    if (credential.n == 0)
        return "Authorization header requires 'Credential' parameter.";
    if (ret->hex.n == 0)
        return "Authorization header requires 'Signature' parameter.";
    if (ret->headers.n == 0)
        return "Authorization header requires 'SignedHeaders' parameter.";
    if (stamp.n == 0)
        return "Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' "
               "header.";
    if (!read_stamp(stamp, ret))
        return "Date must be in ISO-8601 'basic format': YYYYMMDD'T'HHMMSS'Z'.";
    ret->key = cut(&credential, '/');
    ret->scope = credential;
    const char *wrong = check_scope(ret);
    return wrong != NULL ? wrong : check_headers(r, ret);
}

static const char *read_header(const struct request *r, struct signature *ret) {
    struct span rest = r->authorization;
    if (!span_equal_str(cut(&rest, ' '), ALGORITHM))
        return "Unsupported AWS 'algorithm': the header Authorization must begin with "
               "AWS4-HMAC-SHA256.";
    struct span credential = {0};
    while (rest.n > 0) {
        struct span value = cut(&rest, ',');
        while (value.n > 0 && is_blank(value.p[0]))
            value = span_of(value.p + 1, value.n - 1);
        while (value.n > 0 && is_blank(value.p[value.n - 1]))
            value.n--;
        struct span name = cut(&value, '=');
        if (span_equal_str(name, "Credential"))
            credential = value;
        else if (span_equal_str(name, "SignedHeaders"))
            ret->headers = value;
        else if (span_equal_str(name, "Signature"))
            ret->hex = value;
    }
    struct span stamp = request_header(r, "X-Amz-Date");
    return check(r, credential, stamp.n > 0 ? stamp : request_header(r, "Date"), ret);
}

/* The decoded value of a parameter; empty when it is not there, or malformed. */
static struct span parameter(const struct request *r, const char *name, struct buf *memory) {
    size_t at = memory->n;
    bool is_good = percent_decode(form_find(r->query, name), true, memory);
    return is_good ? span_of(memory->p + at, memory->n - at) : span_of(NULL, 0);
}

static const char *read_query(const struct request *r, struct buf *memory, struct signature *ret) {
    (void)buf_reserve(memory, 6 * r->query.n + 1); /* stays put */
    uint64_t life = 0;
    if (!span_equal_str(parameter(r, "X-Amz-Algorithm", memory), ALGORITHM))
        return "Unsupported AWS 'algorithm': X-Amz-Algorithm must be AWS4-HMAC-SHA256.";
    if (!number_parse(parameter(r, "X-Amz-Expires", memory), LIFE_MAX, &life) || life == 0)
        return "X-Amz-Expires must be a number of seconds from 1 to 604800.";
    ret->lives_ms = (int64_t)life * 1000;
    ret->headers = parameter(r, "X-Amz-SignedHeaders", memory);
    ret->hex = parameter(r, "X-Amz-Signature", memory);
    struct span credential = parameter(r, "X-Amz-Credential", memory);
    return check(r, credential, parameter(r, "X-Amz-Date", memory), ret);
}

const char *signature_read(const struct request *r, struct buf *memory, struct signature *ret) {
    *ret = (struct signature){0};
    if (r->authorization.n > 0)
        return read_header(r, ret);
    return form_find(r->query, "X-Amz-Algorithm").p != NULL ? read_query(r, memory, ret) : NULL;
}

/* -- the canonical request ------------------------------------------------------------------------ */

/* Without "." and "..", and without empty parts; encoded once more than it was sent. */
static void put_path(struct span path, struct buf *out) {
    size_t start = out->n;
    bool has_end = path.n > 0 && path.p[path.n - 1] == '/';
    while (path.n > 0) {
        struct span part = cut(&path, '/');
        if (part.n == 0 || span_equal_str(part, "."))
            continue;
        if (span_equal_str(part, "..")) {
            while (out->n > start && out->p[--out->n] != '/')
                ;
            continue;
        }
        buf_add_byte(out, '/');
        for (size_t i = 0; i < part.n; i++)
            percent_put(part.p[i], out);
    }
    if (has_end || out->n == start)
        buf_add_byte(out, '/');
}

struct pair {
    struct span name, value;
};

static int compare_pairs(const void *a, const void *b) {
    const struct pair *x = a, *y = b;
    int order = span_compare(x->name, y->name);
    return order != 0 ? order : span_compare(x->value, y->value);
}

/* Each escape as it is usually written, whatever was sent. */
static struct span encode_again(struct span text, struct buf *memory) {
    size_t at = memory->n;
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (c == '%' && text.n - i > 2 && number_hex_digit(text.p[i + 1]) >= 0 &&
            number_hex_digit(text.p[i + 2]) >= 0) {
            c = (uint8_t)(number_hex_digit(text.p[i + 1]) * 16 + number_hex_digit(text.p[i + 2]));
            i += 2;
        } else if (c == '+') {
            c = ' ';
        }
        percent_put(c, memory);
    }
    return span_of(memory->p + at, memory->n - at);
}

/* Sorted, without the signature itself. */
static void put_query(struct span query, struct buf *out) {
    size_t most = 1, n = 0;
    for (size_t i = 0; i < query.n; i++)
        most += query.p[i] == '&';
    struct pair *pairs = mem_alloc(most * sizeof *pairs);
    struct buf memory;
    buf_init(&memory, SIZE_MAX);
    (void)buf_reserve(&memory, 3 * query.n + 1); /* stays put */
    struct span name, value;
    while (query_next(&query, &name, &value)) {
        if (name.n + value.n > 0 && !span_equal_str(name, "X-Amz-Signature"))
            pairs[n++] = (struct pair){encode_again(name, &memory), encode_again(value, &memory)};
    }
    if (n > 1)
        qsort(pairs, n, sizeof *pairs, compare_pairs);
    for (size_t i = 0; i < n; i++) {
        buf_add_str(out, i > 0 ? "&" : "");
        buf_add_span(out, pairs[i].name);
        buf_add_byte(out, '=');
        buf_add_span(out, pairs[i].value);
    }
    buf_release(&memory);
    free(pairs);
}

/* One blank for many. */
static void put_value(struct span value, struct buf *out) {
    for (size_t i = 0; i < value.n; i++) {
        if (!is_blank(value.p[i]))
            buf_add_byte(out, value.p[i]);
        else if (!is_blank(value.p[i - 1])) /* none is the first: the request's reader trims */
            buf_add_byte(out, ' ');
    }
}

/* "name:value,value" of all headers of that name. */
static void put_header(const struct request *r, struct span name, struct buf *out) {
    for (size_t i = 0; i < name.n; i++)
        buf_add_byte(out, name.p[i] >= 'A' && name.p[i] <= 'Z' ? name.p[i] | 0x20 : name.p[i]);
    struct span rest = request_headers(r), value;
    char before = ':';
    while (request_next_named(&rest, name, &value)) {
        buf_add_byte(out, (uint8_t)before);
        put_value(value, out);
        before = ',';
    }
    buf_add_str(out, before == ':' ? ":\n" : "\n");
}

void signature_canonical(const struct request *r, const struct signature *s, struct span body_hash,
                         struct buf *out) {
    buf_printf(out, "%s\n", method_name(r->method));
    put_path(r->path, out);
    buf_add_byte(out, '\n');
    put_query(r->query, out);
    buf_add_byte(out, '\n');
    struct span rest = s->headers;
    while (rest.n > 0)
        put_header(r, cut(&rest, ';'), out);
    buf_add_byte(out, '\n');
    buf_add_span(out, s->headers);
    buf_add_byte(out, '\n');
    buf_add_span(out, body_hash);
}
