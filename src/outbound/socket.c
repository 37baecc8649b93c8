#include "outbound/socket.h"

#include "base/clock.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <unistd.h>

/* A failed verification reloads the certificates, which may have been updated, at most this often. */
#define TRUST_RELOAD_MS 60000
#define CLOSED "the connection was closed"

static enum socket_result fail(struct client_socket *s, const char *error) {
    s->error = error;
    return SOCKET_FAILED;
}

static enum socket_result system_result(struct client_socket *s) {
    return errno == EAGAIN ? SOCKET_WAIT : fail(s, strerror(errno));
}

bool client_socket_connect(struct client_socket *s, const struct ip_address *address,
                           uint32_t zone) {
    const int on = 1;
    struct sockaddr_storage to;
    socklen_t size = ip_address_to_socket(address, zone, &to);
    s->fd = socket(to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (s->fd >= 0 && setsockopt(s->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0 &&
        (connect(s->fd, (struct sockaddr *)&to, size) == 0 || errno == EINPROGRESS))
        return true;
    s->error = strerror(errno);
    return false;
}

bool client_socket_is_connected(struct client_socket *s) {
    int error = 0;
    socklen_t size = sizeof error;
    if (getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
        error = errno;
    if (error != 0)
        s->error = strerror(error);
    return error == 0;
}

void client_socket_close(struct client_socket *s) {
    SSL_free(s->tls);
    s->tls = NULL;
    if (s->fd >= 0)
        close(s->fd);
    s->fd = -1;
}

/* -- TLS -------------------------------------------------------------------------------------- */

void trust_store_release(struct trust_store *t) {
    SSL_CTX_free(t->context);
    t->context = NULL;
}

static bool trust_store_load(struct trust_store *t) {
    if (t->context != NULL)
        return true;
    t->context = SSL_CTX_new(TLS_client_method());
    t->loaded_at = clock_awake_ms();
    if (t->context == NULL ||
        (t->ca_file != NULL && SSL_CTX_load_verify_file(t->context, t->ca_file) != 1) ||
        SSL_CTX_set_default_verify_paths(t->context) != 1) {
        trust_store_release(t);
        return false;
    }
    SSL_CTX_set_verify(t->context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_min_proto_version(t->context, TLS1_2_VERSION);
    SSL_CTX_set_mode(t->context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_RELEASE_BUFFERS);
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(t->context), X509_V_FLAG_PARTIAL_CHAIN);
    return true;
}

static bool expect_host(SSL *tls, struct url_origin origin) {
    if (origin.is_literal)
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), origin.host) == 1;
    size_t n = strlen(origin.host);
    if (n > 1 && origin.host[n - 1] == '.')
        origin.host[n - 1] = '\0';
    SSL_set_hostflags(tls, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return SSL_set_tlsext_host_name(tls, origin.host) == 1 && SSL_set1_host(tls, origin.host) == 1;
}

/* Leaves OpenSSL's error queue empty, as the next operation on any socket requires. */
static enum socket_result tls_result(struct client_socket *s, int returned) {
    if (returned == 1)
        return SOCKET_OK;
    int error = SSL_get_error(s->tls, returned);
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    ERR_clear_error();
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
        return SOCKET_WAIT;
    return fail(s, reason != NULL ? reason : CLOSED);
}

enum socket_result client_socket_handshake(struct client_socket *s, struct trust_store *trust,
                                           const struct url_origin *origin) {
    if (s->tls == NULL) {
        s->tls = trust_store_load(trust) ? SSL_new(trust->context) : NULL;
        bool is_ready =
            s->tls != NULL && SSL_set_fd(s->tls, s->fd) == 1 && expect_host(s->tls, *origin);
        ERR_clear_error();
        if (!is_ready)
            return fail(s, s->tls == NULL ? "cannot load the trusted certificates"
                                          : "invalid host name");
    }
    enum socket_result result = tls_result(s, SSL_connect(s->tls));
    long verification = SSL_get_verify_result(s->tls);
    if (result != SOCKET_FAILED || verification == X509_V_OK)
        return result;
    if (clock_awake_ms() >= trust->loaded_at + TRUST_RELOAD_MS)
        trust_store_release(trust);
    return fail(s, X509_verify_cert_error_string(verification));
}

/* -- data ------------------------------------------------------------------------------------- */

static enum socket_result send_some(struct client_socket *s, struct span bytes, size_t *ret_count) {
    if (s->tls != NULL)
        return tls_result(s, SSL_write_ex(s->tls, bytes.p, bytes.n, ret_count));
    ssize_t n = send(s->fd, bytes.p, bytes.n, MSG_NOSIGNAL);
    if (n < 0)
        return system_result(s);
    *ret_count = (size_t)n;
    return SOCKET_OK;
}

enum socket_result client_socket_send(struct client_socket *s, struct span *rest) {
    enum socket_result result = SOCKET_OK;
    for (size_t n = 0; rest->n > 0 && (result = send_some(s, *rest, &n)) == SOCKET_OK;)
        *rest = span_of(rest->p + n, rest->n - n);
    return result;
}

enum socket_result client_socket_receive(struct client_socket *s, void *bytes, size_t size,
                                         size_t *ret_count) {
    if (s->tls != NULL)
        return tls_result(s, SSL_read_ex(s->tls, bytes, size, ret_count));
    ssize_t n = recv(s->fd, bytes, size, 0);
    if (n <= 0)
        return n == 0 ? fail(s, CLOSED) : system_result(s);
    *ret_count = (size_t)n;
    return SOCKET_OK;
}
