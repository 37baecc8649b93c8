package nixie;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;

/** The requests about a uid, which is an address that a producer chooses for its message. */
final class Uids {
    static final String HEADER = "nixie-uid";
    private static final int MAX_BYTES = 128;
    private static final long POLL_SECONDS = 10; // below the timeouts of common proxies
    private static final long MIN_INTERVAL_NANOS = MILLISECONDS.toNanos(100); // a server that is shutting down answers at once

    private Uids() {}

    /** The server would take an invalid uid for an ordinary header. */
    static String check(String uid) {
        int bytes = Objects.requireNonNull(uid, "the uid is null").getBytes(UTF_8).length;
        if (bytes == 0 || bytes > MAX_BYTES || uid.indexOf(0) >= 0 || !UTF_8.newEncoder().canEncode(uid)) {
            throw new IllegalArgumentException("the uid must be 1 to " + MAX_BYTES + " bytes of UTF-8 without NUL");
        }
        return uid;
    }

    /** On this route, {@code path_name} can replace only the uid, and not the queue's name. */
    private static String path(String queue, String uid, long waitSeconds) {
        String segment = Transport.percentEncode(check(uid));
        StringJoiner query = new StringJoiner("&", "?", "").setEmptyValue("");
        if (Transport.isRewrittenByProxies(uid)) {
            query.add("path_name=" + segment);
            segment = "-";
        }
        if (waitSeconds > 0) {
            query.add("wait=" + waitSeconds);
        }
        return "/queues/" + Transport.percentEncode(Arguments.queue(queue)) + "/uids/" + segment + query;
    }

    static Lookup lookUp(Transport transport, String queue, String uid, Duration wait) {
        long end = System.nanoTime() + Arguments.notNegative("wait", wait).toNanos();
        try {
            while (true) {
                long sentAt = System.nanoTime();
                JsonNode found = transport.retry(() -> poll(transport, queue, uid, end));
                MessageOutcome outcome = parse(found);
                if (outcome.done() || System.nanoTime() - end >= 0) {
                    return new Lookup(outcome, found.path("outbox_behind").asBoolean());
                }
                NANOSECONDS.sleep(sentAt + MIN_INTERVAL_NANOS - System.nanoTime());
            }
        } catch (ApiException e) {
            throw markNotFound(e);
        } catch (InterruptedException e) {
            throw Transport.interrupted(e);
        }
    }

    private static JsonNode poll(Transport transport, String queue, String uid, long end) throws InterruptedException {
        long seconds = Math.min(POLL_SECONDS, Arguments.roundUp(Duration.ofNanos(Math.max(0, end - System.nanoTime()))));
        return transport.attempt("GET", path(queue, uid, seconds), Map.of(), null, "outcome", transport.timeout.plusSeconds(seconds));
    }

    private static MessageOutcome parse(JsonNode found) {
        String state = found.path("outcome").asText(found.path("status").asText().equals("processing") ? "processing" : "pending");
        return new MessageOutcome(found.path("id").asLong(), state, found.path("result").textValue(),
                found.path("result_omitted").textValue(), found.path("last_error").textValue(), found.path("error_class").textValue(),
                withoutDeclaration(found.path("detail").textValue()));
    }

    /** Removes the lines with which a library tells the server where an application is installed, and which host has failed. */
    private static String withoutDeclaration(String detail) {
        return detail == null ? null : detail.replaceFirst("\\A(nixie-task .*\n)?(nixie-(application|host) .*\n)+", "$1");
    }

    static boolean cancel(Transport transport, String queue, String uid) {
        try {
            transport.request("DELETE", path(queue, uid, 0), () -> null, "queue");
            return true;
        } catch (ApiException e) {
            if (!e.isFromNixie || e.status() != 409 || e.isFromOldNode()) {
                throw markNotFound(e);
            }
            return e.getMessage().contains("is discarded"); // as in a retry after a lost reply
        }
    }

    /** Returns other refusals unchanged. Any other 404 says nothing about the message. */
    private static ApiException markNotFound(ApiException refusal) {
        boolean isNotFound = refusal.isFromNixie && ("no such message".equals(refusal.title) || "no such queue".equals(refusal.title));
        return isNotFound ? new MessageNotFoundException(refusal.title, refusal.detail) : refusal;
    }
}
