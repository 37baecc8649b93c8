package nixie;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Sends requests to the nodes of one server or cluster, with failover and backoff. It is thread-safe. */
final class Transport {
    static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(5);
    private static final Duration KEY_MARGIN = Duration.ofSeconds(10);
    private static final long MAX_KEY_SECONDS = 7 * 86400;
    private static final String NOT_NIXIE = "the reply is not that of a Nixie server";
    private static final Set<String> DOT_NAMES = Set.of(".", "..", "-");

    final List<String> nodes;
    final Duration timeout;
    final Duration retryFor;
    private final HttpSender http;
    private final Path tokenFile;
    private final AtomicInteger current = new AtomicInteger();
    private volatile String token;
    private volatile boolean hasAnswered;

    Transport(String server, String token, Path caCert, Duration timeout, Duration retryFor) {
        String trial = Arguments.orVariable(null, "NIXIE_TRY_SERVER", null); // set by `nixie try`
        String[] addresses = Arguments.orVariable(trial != null ? trial : server, "NIXIE_SERVER", "127.0.0.1:8072").split(",", -1);
        nodes = Arrays.stream(addresses).map(address -> parseNode(address.strip())).toList();
        this.timeout = timeout;
        this.retryFor = retryFor;
        this.token = checkToken(trial != null ? Arguments.orVariable(null, "NIXIE_TRY_TOKEN", "")
                : Arguments.orVariable(token, "NIXIE_TOKEN", ""));
        String file = trial == null && this.token.isEmpty() ? Arguments.orVariable(null, "NIXIE_TOKEN_FILE", null) : null;
        tokenFile = file == null ? null : Path.of(file);
        if (tokenFile != null) {
            loadToken();
        }
        // No callback blocks, so a thread pool would only add latency.
        HttpClient.Builder httpBuilder = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY)
                .connectTimeout(CONNECT_TIMEOUT).executor(Runnable::run);
        String caFile = Arguments.orVariable(caCert == null ? null : caCert.toString(), "NIXIE_CACERT", null);
        if (caFile != null && nodes.stream().anyMatch(node -> node.startsWith("https:"))) {
            httpBuilder.sslContext(trusting(Path.of(caFile)));
        }
        http = new HttpSender(httpBuilder);
    }

    String currentNode() {
        return nodes.get(current.get());
    }

    /** Until Nixie has answered, a reply from another server or an untrusted certificate is a configuration error, and then an outage. */
    boolean hasAnswered() {
        return hasAnswered;
    }

    String token() {
        return token;
    }

    SSLContext sslContext() {
        return http.sslContext();
    }

    private static String parseNode(String address) {
        if (address.contains("@")) {
            throw new IllegalArgumentException("a server address cannot contain credentials; use a token");
        }
        String problem = "the server address \"" + address + "\" is neither an HTTP(S) URL nor HOST:PORT";
        boolean isUrl = address.contains("://");
        try {
            URI uri = new URI(isUrl ? address : "http://" + address);
            if (!uri.getScheme().matches("https?") || uri.getHost() == null || !isUrl && uri.getPort() < 0) {
                throw new IllegalArgumentException(problem);
            }
            return uri.getScheme() + "://" + uri.getRawAuthority() + uri.getRawPath().replaceFirst("/+$", "");
        } catch (URISyntaxException e) {
            throw new IllegalArgumentException(problem, e);
        }
    }

    private static SSLContext trusting(Path file) {
        try (InputStream input = Files.newInputStream(file)) {
            KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
            store.load(null, null);
            for (Certificate certificate : CertificateFactory.getInstance("X.509").generateCertificates(input)) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
            if (store.size() == 0) {
                throw new CertificateException("it has no certificate");
            }
            TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(store);
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(null, trust.getTrustManagers(), null);
            return context;
        } catch (IOException | GeneralSecurityException e) {
            throw new IllegalArgumentException("cannot load the CA file " + file + ": " + e, e);
        }
    }

    private static String checkToken(String token) {
        if (!token.strip().matches("[ -~]*")) {
            throw new IllegalArgumentException("the token must be one line of ASCII text");
        }
        return token.strip();
    }

    private void loadToken() {
        try {
            token = checkToken(Files.readString(tokenFile).replaceFirst("^\uFEFF", ""));
        } catch (IOException e) {
            throw new IllegalArgumentException("cannot read the token file: " + e, e);
        }
    }

    boolean hasNewToken(String refused) {
        if (tokenFile == null) {
            return false;
        }
        try {
            loadToken();
        } catch (IllegalArgumentException e) { // the file is being replaced
            return false;
        }
        return !token.equals(refused);
    }

    static String queuePath(String queue, String action) {
        String name = percentEncode(Arguments.queue(queue));
        return isRewrittenByProxies(queue) ? "/queues/-/" + action + "?path_name=" + name : "/queues/" + name + "/" + action;
    }

    static String percentEncode(String name) {
        return URLEncoder.encode(name, UTF_8).replace("+", "%20");
    }

    /** Returns true for a name that goes into the parameter {@code path_name}, with "-" in its place. */
    static boolean isRewrittenByProxies(String name) {
        return name.contains("/") || DOT_NAMES.contains(name);
    }

    /** Returns an array of a reply. It must have the given size, unless that is negative. */
    static JsonNode array(JsonNode reply, String name, int size) {
        if (!reply.path(name).isArray() || size >= 0 && reply.get(name).size() != size) {
            throw new NixieException(NOT_NIXIE, null);
        }
        return reply.get(name);
    }

    /** Returns a new idempotency key whose window covers one request: the first attempt, the retries, and a last attempt on each node. */
    String retryKey() {
        Duration window = retryFor.plus(timeout.multipliedBy(1 + nodes.size())).plus(KEY_MARGIN);
        return "nixie-retry:" + Math.min(MAX_KEY_SECONDS, Arguments.roundUp(window)) + ":" + Identity.randomId();
    }

    /** Repeats {@link #attempt} for {@code retryFor}, so the request must be idempotent. */
    JsonNode request(String method, String path, Supplier<JsonNode> body, String expected) {
        return retry(() -> attempt(method, path, Map.of(), body.get(), expected, timeout));
    }

    @FunctionalInterface
    interface Attempt {
        JsonNode send() throws InterruptedException;
    }

    /** Repeats the attempt until the server is available, for {@code retryFor} from the first failure. */
    JsonNode retry(Attempt attempt) {
        Backoff backoff = new Backoff(this);
        try {
            while (true) {
                try {
                    return attempt.send();
                } catch (UnavailableException e) {
                    long delay = backoff.nextDelayMillis(e);
                    if (backoff.isExhausted()) {
                        throw e;
                    }
                    Thread.sleep(delay);
                }
            }
        } catch (InterruptedException e) {
            throw interrupted(e);
        }
    }

    /** Also restores the thread's interrupt status. */
    static UnavailableException interrupted(InterruptedException cause) {
        Thread.currentThread().interrupt();
        return new UnavailableException("the request was interrupted", cause, 0);
    }

    /**
     * Sends one request to the current node. If that node is unavailable, the next becomes current.
     *
     * @param expected a member by which a successful reply is recognized as Nixie's, or null
     */
    JsonNode attempt(String method, String path, Map<String, String> headers, JsonNode body, String expected, Duration limit)
            throws InterruptedException {
        int index = current.get();
        String node = nodes.get(index);
        String sentToken = token;
        HttpResponse<byte[]> response;
        try {
            response = exchange(method, node + path, sentToken, headers, body, limit);
        } catch (IOException e) {
            for (Throwable cause = e; cause != null; cause = cause.getCause()) {
                if (cause instanceof CertificateException) {
                    throw foreignError(index, cause.getMessage() + "; check the certificate and NIXIE_CACERT", e);
                }
            }
            failOver(index);
            throw new UnavailableException(node + ": " + e, e, 0);
        }
        int status = response.statusCode();
        JsonNode reply = parse(response.body());
        if (status / 100 == 2) {
            if (expected != null ? !reply.has(expected) : response.body().length > 0 && !reply.isObject()) {
                throw foreignError(index, NOT_NIXIE, null);
            }
            hasAnswered = true;
            return reply;
        }
        if (status == 401 && hasNewToken(sentToken)) {
            return attempt(method, path, headers, body, expected, limit);
        }
        ApiException refusal = refusal(status, reply);
        if (refusal.isFromNixie) {
            hasAnswered = true;
        }
        boolean isProxyOutage = hasAnswered && !refusal.isFromNixie && status != 413; // the same body would never fit
        if (status >= 500 || status == 408 || isProxyOutage) {
            failOver(index);
        } else if (status != 429) { // a full queue is full on every node
            throw refusal;
        }
        String retryAfter = response.headers().firstValue("Retry-After").filter(text -> text.matches("\\d{1,9}")).orElse("0");
        throw new UnavailableException(node + ": " + refusal.getMessage(), refusal, Long.parseLong(retryAfter));
    }

    private void failOver(int index) {
        current.compareAndSet(index, (index + 1) % nodes.size());
    }

    private NixieException foreignError(int index, String reason, Throwable cause) {
        String text = nodes.get(index) + ": " + reason;
        if (!hasAnswered) {
            return new NixieException(text, cause);
        }
        failOver(index);
        return new UnavailableException(text, cause, 0);
    }

    private HttpResponse<byte[]> exchange(String method, String url, String token, Map<String, String> headers, JsonNode body, Duration limit)
            throws IOException, InterruptedException {
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(url)).timeout(limit)
                .header("Content-Type", "application/json").header("Nixie-Process", Identity.PROCESS_ID)
                .method(method, HttpRequest.BodyPublishers.ofByteArray(body == null ? new byte[0] : Json.API.writeValueAsBytes(body)));
        if (!token.isEmpty()) {
            request.header("Authorization", "Bearer " + token);
        }
        headers.forEach(request::header);
        return http.send(request.build(), limit);
    }

    private static JsonNode parse(byte[] body) {
        try {
            return Json.API.readTree(body);
        } catch (IOException e) { // such as a proxy's error page
            return Json.API.missingNode();
        }
    }

    static ApiException refusal(int status, JsonNode problem) {
        StringJoiner fields = new StringJoiner("; ").setEmptyValue(problem.path("detail").asText(NOT_NIXIE));
        problem.path("errors").forEach(error -> fields.add(error.path("field").asText() + ": " + error.path("message").asText()));
        return new ApiException(status, problem.path("title").asText("HTTP error"), fields.toString(), isNixieProblem(status, problem));
    }

    /** Nixie's own errors have exactly these members, in every release. */
    private static boolean isNixieProblem(int status, JsonNode problem) {
        return problem.size() == (problem.has("errors") ? 5 : 4) && problem.path("type").asText().equals("about:blank")
                && problem.path("status").intValue() == status && problem.has("title") && problem.has("detail");
    }
}
