package nixie;

import static java.lang.System.Logger.Level.WARNING;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;

/**
 * Sends the exceptions of messages that are consumed over another protocol, so that their dead letters get a cause. It is thread-safe, and
 * all consumers of a process should share one.
 */
public final class Reporter {
    private static final int MAX_PENDING = 256;
    private static final long LATE_MILLIS = 1000;

    private final Transport transport;
    private final Identity identity;
    private final Duration maxWait;
    private final ExecutorService sender =
            new ThreadPoolExecutor(0, 1, 60, SECONDS, new ArrayBlockingQueue<>(MAX_PENDING), Session.daemons("nixie-reporter"));
    private volatile boolean isSlow;

    private Reporter(Builder builder) {
        transport = builder.client.transport;
        identity = Identity.of(builder.name, builder.version);
        maxWait = builder.maxWait;
    }

    public static Builder builder(NixieClient client) {
        return new Builder(client);
    }

    /**
     * Attaches the exception to the message that has this ID in its protocol, before or after it is dead-lettered. It never throws.
     *
     * <p>It returns when Nixie has the error, or after {@code maxWait}; retries continue in the background. Once such a wait has run out,
     * calls do not wait until Nixie answers promptly again.
     */
    public void report(String queue, String messageId, Throwable error) {
        try {
            String path = Transport.queuePath(queue, "errors");
            ObjectNode body = Failures.describe(Objects.requireNonNull(error, "the error is null"))
                    .put("message_id", Objects.requireNonNull(messageId, "the message ID is null"))
                    .put("worker", identity.name()).put("version", identity.version());
            long failedAt = System.currentTimeMillis();
            Future<?> sent = sender.submit(() -> send(path, body, failedAt));
            if (!isSlow) {
                sent.get(maxWait.toNanos(), NANOSECONDS);
            }
        } catch (TimeoutException e) {
            isSlow = true;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (RejectedExecutionException e) {
            warn("too many reports are waiting for the server");
        } catch (ExecutionException | RuntimeException e) {
            warn(e.getMessage());
        }
    }

    /** A timestamp selects the attempt. A prompt report needs none, so clock skew cannot mislead it. */
    private void send(String path, ObjectNode body, long failedAt) {
        try {
            transport.request("POST", path,
                    () -> System.currentTimeMillis() - failedAt < LATE_MILLIS ? body : body.put("timestamp_ms", failedAt), null);
            if (System.currentTimeMillis() - failedAt < maxWait.toMillis()) {
                isSlow = false;
            }
        } catch (NixieException e) {
            warn(e.getMessage());
        }
    }

    private static void warn(String reason) {
        NixieClient.LOG.log(WARNING, "an error was not reported: " + reason);
    }

    /** The name and version are as in {@link Worker.Builder}. */
    public static final class Builder {
        private final NixieClient client;
        private String name;
        private String version;
        private Duration maxWait = Duration.ofSeconds(1);

        private Builder(NixieClient client) {
            this.client = Objects.requireNonNull(client, "the client is null");
        }

        public Builder name(String name) {
            this.name = name;
            return this;
        }

        public Builder version(String version) {
            this.version = version;
            return this;
        }

        /** The longest time that a report delays its caller. The default is one second. */
        public Builder maxWait(Duration duration) {
            maxWait = Arguments.notNegative("maxWait", duration);
            return this;
        }

        public Reporter build() {
            return new Reporter(this);
        }
    }
}
