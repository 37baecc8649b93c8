/* Adapts the static program to the distribution that runs it. The script `link` redirects three library functions here. */
#include <nss.h>
#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

const char *__real_X509_get_default_cert_file(void);

/* Any other service in /etc/nsswitch.conf would load a module that needs the system's C library. */
__attribute__((constructor)) static void use_builtin_name_services(void) {
    if (__nss_configure_lookup("hosts", "files dns") != 0 ||
        __nss_configure_lookup("passwd", "files") != 0 ||
        __nss_configure_lookup("services", "files") != 0)
        abort();
}

/* OpenSSL calls this unless SSL_CERT_FILE is set, also for libcurl and librdkafka. */
const char *__wrap_X509_get_default_cert_file(void) {
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Alpine, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, RHEL */
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem", /* SUSE */
        "/etc/ssl/cert.pem",
    };
    for (size_t i = 0; i < sizeof bundles / sizeof *bundles; i++)
        if (access(bundles[i], R_OK) == 0)
            return bundles[i];
    return __real_X509_get_default_cert_file();
}

/* A plugin of librdkafka or OpenSSL would bring a second C library into the process, so loading always fails. */
void *__wrap_dlopen(const char *path, int flags) {
    (void)path;
    (void)flags;
    return NULL;
}

const char *__wrap_dlerror(void) {
    return "the static nixie program cannot load plugins or other shared libraries";
}
