/* OpenSSL reads from and writes to memory through a BIO of our own: the span that was just
 * received, and the buffer that is about to be sent. OpenSSL reads no further than the record it
 * needs, so a session holds bytes of its own only while the plain side has no room. */
#include "net/tls.h"

#include "base/ascii.h"
#include "base/le.h"
#include "base/mem.h"

#include <arpa/inet.h>
#include <assert.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    HELD_BYTES_MAX =
        1024 * 1024,          /* the caller reads no further while tls_has_more(), so far less */
    RECORD_BYTES = 16 * 1024, /* the most plain bytes in one record */
};

struct tls_context {
    SSL_CTX *ssl;
    BIO_METHOD *method;
    unsigned
        refs; /* its owner's and each session's: a BIO points to its method until it is freed */
};

struct tls {
    struct tls_context *context;
    SSL *ssl;
    struct buf held;   /* received and not yet read by OpenSSL, for want of room */
    struct span input; /* within a call: what OpenSSL may read */
    struct buf *wire;  /* within a call: where it writes to */
    bool failed;
};

/* -- the BIO --------------------------------------------------------------------------------- */

static int bio_read(BIO *bio, char *p, int n) {
    struct tls *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (n <= 0)
        return 0;
    if (s->input.n == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    size_t taken = s->input.n < (size_t)n ? s->input.n : (size_t)n;
    memcpy(p, s->input.p, taken);
    s->input.p += taken;
    s->input.n -= taken;
    return (int)taken;
}

static int bio_write(BIO *bio, const char *p, int n) {
    struct tls *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (n <= 0 || s->wire == NULL)
        return -1;
    buf_add(s->wire, p, (size_t)n);
    return n;
}

static long bio_ctrl(BIO *bio, int command, long n, void *p) {
    (void)bio;
    (void)n;
    (void)p;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

/* -- the context ----------------------------------------------------------------------------- */

static void say(char *error, size_t error_bytes, const char *what, const char *file) {
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    const bool is_unreadable = ERR_GET_REASON(ERR_peek_last_error()) == ERR_R_PEM_LIB;
    if (file != NULL)
        snprintf(error, error_bytes, "%s %s: %s%s", what, file,
                 reason != NULL ? reason : "unknown error",
                 is_unreadable ? "; save the file as unencrypted PEM in UTF-8" : "");
    else
        snprintf(error, error_bytes, "%s: %s", what, reason != NULL ? reason : "unknown error");
    ERR_clear_error();
}

/* OpenSSL's default asks on the terminal, where a server has nobody to answer. */
static int no_passphrase(char *p, int size, int is_writing, void *ctx) {
    (void)p;
    (void)size;
    (void)is_writing;
    (void)ctx;
    return -1;
}

static int choose_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_bytes,
                       const unsigned char *in, unsigned in_bytes, void *ctx) {
    (void)ssl;
    (void)ctx;
    static const unsigned char ours[] = "\x08http/1.1\x02h2"; /* HTTP/2 serves only gRPC */
    unsigned char *chosen = NULL;
    if (SSL_select_next_proto(&chosen, out_bytes, ours, sizeof ours - 1, in, in_bytes) !=
        OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_NOACK;
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

static bool configure(SSL_CTX *ssl, const char *cert_file, const char *key_file, char *error,
                      size_t error_bytes) {
    SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(ssl, 0);
    /* Resumption is by tickets, which cost the server no memory. */
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_default_passwd_cb(ssl, no_passphrase);
    SSL_CTX_set_alpn_select_cb(ssl, choose_alpn, NULL);
    if (SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION) != 1) {
        say(error, error_bytes, "cannot set up TLS", NULL);
        return false;
    }
    if (SSL_CTX_use_certificate_chain_file(ssl, cert_file) != 1) {
        say(error, error_bytes, "cannot use certificate", cert_file);
        return false;
    }
    if (SSL_CTX_use_PrivateKey_file(ssl, key_file, SSL_FILETYPE_PEM) != 1) {
        say(error, error_bytes, TLS_KEY_ERROR, key_file);
        return false;
    }
    /* OpenSSL has one slot per key type, so the call above accepts a key of another type. */
    if (SSL_CTX_check_private_key(ssl) != 1) {
        snprintf(error, error_bytes, TLS_KEY_ERROR " %s: it does not match certificate %s",
                 key_file, cert_file);
        ERR_clear_error();
        return false;
    }
    return true;
}

static BIO_METHOD *method_new(void) {
    /* No code finds this BIO by its type, so it takes none of the 127 indexes that a process has. */
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "memory");
    if (m != NULL) {
        BIO_meth_set_read(m, bio_read);
        BIO_meth_set_write(m, bio_write);
        BIO_meth_set_ctrl(m, bio_ctrl);
    }
    return m;
}

static void unref(struct tls_context *t) {
    if (--t->refs > 0)
        return;
    SSL_CTX_free(t->ssl);
    BIO_meth_free(t->method);
    free(t);
}

struct tls_context *tls_context_new(const char *cert_file, const char *key_file, char *error,
                                    size_t error_bytes) {
    ERR_clear_error();
    struct tls_context *t = mem_alloc(sizeof *t);
    t->refs = 1;
    t->ssl = SSL_CTX_new(TLS_server_method());
    t->method = method_new();
    if (t->ssl == NULL || t->method == NULL) {
        say(error, error_bytes, "cannot set up TLS", NULL);
        unref(t);
        return NULL;
    }
    if (!configure(t->ssl, cert_file, key_file, error, error_bytes)) {
        unref(t);
        return NULL;
    }
    return t;
}

uint64_t tls_context_fingerprint(const struct tls_context *t) {
    uint8_t digest[EVP_MAX_MD_SIZE];
    return X509_digest(SSL_CTX_get0_certificate(t->ssl), EVP_sha256(), digest, NULL) == 1
               ? le_get64(digest)
               : 0;
}

void tls_context_free(struct tls_context *t) {
    if (t != NULL)
        unref(t);
}

static int64_t time_ms(const ASN1_TIME *time) {
    struct tm tm;
    return ASN1_TIME_to_tm(time, &tm) == 1 ? (int64_t)timegm(&tm) * 1000 : 0;
}

struct tls_validity tls_context_validity(const struct tls_context *t) {
    if (t == NULL)
        return (struct tls_validity){0};
    const X509 *certificate = SSL_CTX_get0_certificate(t->ssl);
    return (struct tls_validity){.not_before = time_ms(X509_get0_notBefore(certificate)),
                                 .not_after = time_ms(X509_get0_notAfter(certificate))};
}

static bool format_host(const GENERAL_NAME *name, char *out, size_t bytes) {
    if (name->type != GEN_DNS && name->type != GEN_IPADD)
        return false;
    const ASN1_STRING *value = name->type == GEN_DNS ? name->d.dNSName : name->d.iPAddress;
    const unsigned char *p = ASN1_STRING_get0_data(value);
    const int n = ASN1_STRING_length(value);
    if (name->type == GEN_IPADD)
        return n == 4 &&
               (size_t)snprintf(out, bytes, "%u.%u.%u.%u", p[0], p[1], p[2], p[3]) < bytes;
    return n > 0 && p[0] != '*' && (size_t)snprintf(out, bytes, "%.*s", n, (const char *)p) < bytes;
}

bool tls_context_first_host(const struct tls_context *t, char *ret_host, size_t host_bytes) {
    GENERAL_NAMES *names =
        X509_get_ext_d2i(SSL_CTX_get0_certificate(t->ssl), NID_subject_alt_name, NULL, NULL);
    bool is_found = false;
    for (int i = 0; !is_found && i < sk_GENERAL_NAME_num(names); i++)
        is_found = format_host(sk_GENERAL_NAME_value(names, i), ret_host, host_bytes);
    GENERAL_NAMES_free(names);
    return is_found;
}

bool tls_context_covers_host(const struct tls_context *t, const char *host) {
    X509 *certificate = SSL_CTX_get0_certificate(t->ssl);
    return X509_check_host(certificate, host, 0, 0, NULL) == 1 ||
           X509_check_ip_asc(certificate, host, 0) == 1;
}

static void add_name(struct span name, struct buf *out) {
    for (size_t i = 0; i < name.n; i++) {
        const uint8_t c = name.p[i];
        if (c < ' ' || c > '~' || c == '\\')
            buf_printf(out, "\\x%02x", c);
        else
            buf_add_byte(out, is_upper(c) ? (uint8_t)(c - 'A' + 'a') : c);
    }
    if (name.n > 0)
        buf_add_byte(out, '\0');
}

static void add_alternative_name(const GENERAL_NAME *name, struct buf *out) {
    if (name->type != GEN_DNS && name->type != GEN_IPADD)
        return;
    const ASN1_STRING *value = name->type == GEN_DNS ? name->d.dNSName : name->d.iPAddress;
    const struct span bytes =
        span_of(ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
    char address[INET6_ADDRSTRLEN];
    if (name->type == GEN_DNS)
        add_name(bytes, out);
    else if (bytes.n == 4 || bytes.n == 16)
        add_name(span_str(inet_ntop(bytes.n == 4 ? AF_INET : AF_INET6, bytes.p, address,
                                    sizeof address)),
                 out);
}

static void add_common_names(const X509_NAME *subject, struct buf *out) {
    for (int i = X509_NAME_get_index_by_NID(subject, NID_commonName, -1); i >= 0;
         i = X509_NAME_get_index_by_NID(subject, NID_commonName, i)) {
        unsigned char *text = NULL;
        const int n =
            ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, i)));
        if (n > 0)
            add_name(span_of(text, (size_t)n), out);
        OPENSSL_free(text);
    }
}

void tls_context_names(const struct tls_context *t, struct buf *out) {
    if (t == NULL)
        return;
    const X509 *certificate = SSL_CTX_get0_certificate(t->ssl);
    const size_t start = out->n;
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
        add_alternative_name(sk_GENERAL_NAME_value(names, i), out);
    GENERAL_NAMES_free(names);
    if (out->n == start)
        add_common_names(X509_get_subject_name(certificate), out);
    ERR_clear_error();
}

/* -- sessions -------------------------------------------------------------------------------- */

struct tls *tls_new(struct tls_context *t) {
    struct tls *s = mem_alloc(sizeof *s);
    s->context = t;
    t->refs++;
    buf_init(&s->held, HELD_BYTES_MAX);

    ERR_clear_error();
    s->ssl = SSL_new(t->ssl);
    BIO *bio = BIO_new(t->method);
    assert(s->ssl != NULL && bio != NULL); /* fails only for want of memory */
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    SSL_set_accept_state(s->ssl);
    return s;
}

void tls_free(struct tls *s) {
    if (s == NULL)
        return;
    SSL_free(s->ssl);
    buf_release(&s->held);
    unref(s->context);
    free(s);
}

bool tls_is_ready(const struct tls *s) {
    return !s->failed && SSL_is_init_finished(s->ssl);
}

bool tls_has_more(const struct tls *s) {
    return !s->failed && (s->held.n > 0 || SSL_pending(s->ssl) > 0);
}

/* What OpenSSL's return value means, after a call that read. */
static enum tls_result result_of(struct tls *s, int returned) {
    switch (SSL_get_error(s->ssl, returned)) {
    case SSL_ERROR_NONE:
    case SSL_ERROR_WANT_READ:
    case SSL_ERROR_WANT_WRITE:
        return TLS_OK;
    case SSL_ERROR_ZERO_RETURN:
        return TLS_CLOSED;
    default:
        s->failed = true;
        ERR_clear_error();
        return TLS_FAILED;
    }
}

static enum tls_result decrypt(struct tls *s, struct buf *plain, size_t plain_max) {
    if (!SSL_is_init_finished(s->ssl)) {
        int done = SSL_do_handshake(s->ssl);
        if (done != 1)
            return result_of(s, done);
    }
    while (plain_max > 0) {
        size_t room = plain_max < RECORD_BYTES ? plain_max : RECORD_BYTES, n = 0;
        int done = SSL_read_ex(s->ssl, buf_reserve(plain, room), room, &n);
        if (done != 1)
            return result_of(s, done);
        plain->n += n;
        plain_max -= n;
    }
    return TLS_OK;
}

enum tls_result tls_receive(struct tls *s, struct span from_socket, struct buf *plain,
                            size_t plain_max, struct buf *wire) {
    if (s->failed)
        return TLS_FAILED;
    bool is_held = s->held.n > 0;
    if (is_held) {
        buf_add_span(&s->held, from_socket);
        from_socket = buf_span(&s->held);
    }

    s->input = from_socket;
    s->wire = wire;
    ERR_clear_error();
    enum tls_result result = decrypt(s, plain, plain_max);
    s->wire = NULL;

    if (is_held)
        buf_consume(&s->held, from_socket.n - s->input.n);
    else
        buf_add_span(&s->held, s->input);
    if (s->held.n == 0)
        buf_release(&s->held);
    s->input = (struct span){0};
    return result;
}

enum tls_result tls_send(struct tls *s, struct span plain, struct buf *wire) {
    if (s->failed || !SSL_is_init_finished(s->ssl))
        return TLS_FAILED;
    if (plain.n == 0)
        return TLS_OK;
    s->wire = wire;
    ERR_clear_error();
    size_t n = 0;
    int done = SSL_write_ex(s->ssl, plain.p, plain.n, &n);
    s->wire = NULL;
    /* Without partial writes it is all or nothing, and memory always takes it. */
    if (done == 1 && n == plain.n)
        return TLS_OK;
    s->failed = true;
    ERR_clear_error();
    return TLS_FAILED;
}

void tls_close(struct tls *s, struct buf *wire) {
    if (s->failed || !SSL_is_init_finished(s->ssl))
        return;
    s->wire = wire;
    ERR_clear_error();
    (void)SSL_shutdown(s->ssl);
    s->wire = NULL;
    ERR_clear_error();
}

const char *tls_system_ca_file(void) {
    const char *chosen = getenv(X509_get_default_cert_file_env());
    return chosen != NULL ? chosen : X509_get_default_cert_file();
}

bool tls_chain_is_trusted(const char *cert_file, const char *ca_file) {
    SSL_CTX *ssl = SSL_CTX_new(TLS_server_method());
    X509_STORE *roots = X509_STORE_new();
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    STACK_OF(X509) *intermediates = NULL;
    const bool is_trusted =
        ssl != NULL && roots != NULL && check != NULL &&
        SSL_CTX_use_certificate_chain_file(ssl, cert_file) == 1 &&
        SSL_CTX_get0_chain_certs(ssl, &intermediates) == 1 &&
        X509_STORE_load_locations(roots, ca_file, NULL) == 1 &&
        X509_STORE_CTX_init(check, roots, SSL_CTX_get0_certificate(ssl), intermediates) == 1 &&
        X509_STORE_CTX_set_default(check, "ssl_server") == 1 && X509_verify_cert(check) == 1;
    X509_STORE_CTX_free(check);
    X509_STORE_free(roots);
    SSL_CTX_free(ssl);
    ERR_clear_error();
    return is_trusted;
}
