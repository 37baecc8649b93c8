# Nixie in a container: builds the Debian package, and installs it in an image that has nothing else.
#
#   podman build --format docker -t nixie .         docker build -f Containerfile -t nixie .
#   podman run -e NIXIE_TOKEN=secret -p 127.0.0.1:8072:8072 -v nixie:/var/lib/nixie nixie

FROM debian:13-slim AS build
RUN apt-get update && apt-get install --yes --no-install-recommends make
WORKDIR /nixie
COPY . .
RUN make deb

FROM debian:13-slim
COPY --from=build /nixie/build-deb/nixie.deb /tmp/
# Only this build has the symbols for the crash reports of its program.
COPY --from=build /nixie/build-deb/nixie-dbgsym.deb /usr/share/nixie/
# The package closes /etc/nixie to other users, but a container may run under any user id, with its secrets mounted there.
# Such a user is in group 0, which may therefore write to a new volume.
# An image must not contain a token, nor permit every new volume to start empty, so it gets the plain settings.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl systemd-standalone-sysusers /tmp/nixie.deb \
    && rm /etc/nixie/token /var/lib/nixie/initialized \
    && cp /usr/share/nixie/nixie.conf /etc/nixie/nixie.conf \
    && chmod 0755 /etc/nixie \
    && install -d -o nixie -g 0 -m 0770 /var/lib/nixie \
    && rm -rf /tmp/nixie.deb /var/lib/apt/lists/*
USER nixie
VOLUME /var/lib/nixie

# From outside the container, so it does not start without a token, or NIXIE_TLS_CERT and NIXIE_TLS_KEY for HTTPS.
ENV NIXIE_HTTP=0.0.0.0:8072
EXPOSE 8072
# A file or an option can also enable TLS. The request has no credential, so the certificate need not be verified.
HEALTHCHECK CMD address=${NIXIE_SERVER:-$NIXIE_HTTP}; address=${address#*://}; \
    probe() { curl --fail --silent --show-error --insecure --globoff --noproxy '*' --max-time 5 --header 'Host: localhost' \
        "$1://${address%%[,/]*}/healthz"; }; \
    { [ -z "${NIXIE_TLS_CERT-}" ] && probe http; } || probe https || exit 1
CMD ["nixie", "serve", "--config", "/etc/nixie/nixie.conf"]
