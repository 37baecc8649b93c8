package nixie;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;

/**
 * Calls a {@link Handler} for each message of a queue, extends the leases, and retries through outages of any length. It runs only once.
 *
 * <p>An error that retries cannot cure, such as a refused token, shuts the worker down.
 */
public final class Worker implements AutoCloseable {
    private final Session session;

    private Worker(Session session) {
        this.session = session;
    }

    public static Builder builder(NixieClient client, String queue, Handler handler) {
        return new Builder(client, queue, Objects.requireNonNull(handler, "the handler is null"), null);
    }

    /** Builds a worker that stores its handler's results. If one cannot be stored, it logs a warning, and the message still succeeds. */
    public static Builder builderWithResults(NixieClient client, String queue, ResultHandler handler) {
        return new Builder(client, queue, null, Objects.requireNonNull(handler, "the handler is null"));
    }

    /**
     * Works until the JVM shuts down, as on SIGTERM, until {@link #close}, or until this thread is interrupted. Each of these waits for the
     * running handlers.
     *
     * @throws NixieException if an error shut the worker down
     */
    public void run() {
        Thread hook = new Thread(this::close, "nixie-shutdown");
        Runtime.getRuntime().addShutdownHook(hook);
        try {
            awaitInterruptibly(start());
        } catch (CompletionException e) {
            throw (NixieException) e.getCause();
        } finally {
            try {
                Runtime.getRuntime().removeShutdownHook(hook);
            } catch (IllegalStateException e) {
                // The hook is running.
            }
        }
    }

    private void awaitInterruptibly(CompletableFuture<Void> stopped) {
        try {
            stopped.get();
        } catch (InterruptedException e) {
            session.stop();
            Thread.currentThread().interrupt();
        } catch (ExecutionException e) {
            // join throws it.
        }
        stopped.join();
    }

    /**
     * Starts to work in the background, and keeps the JVM alive until {@link #close}. It installs no shutdown hook.
     *
     * @return a future that completes after the shutdown, exceptionally if an error caused it
     */
    public CompletableFuture<Void> start() {
        return session.start();
    }

    /** Stops claiming and returns at once. To stop several workers together, call it for each, and then {@link #close}. */
    public void stop() {
        session.stop();
    }

    /** Returns true from the start until the shutdown begins, for example for a health check. */
    public boolean isRunning() {
        return session.isRunning();
    }

    /**
     * Stops claiming and waits for the running handlers. An interruption of this thread ends the {@linkplain Builder#grace grace period}.
     * Called by a handler, it does not wait.
     */
    @Override
    public void close() {
        session.close();
    }

    /** Configures a worker. */
    public static final class Builder {
        final NixieClient client;
        final String queue;
        // One of these two is null.
        final Handler handler;
        final ResultHandler resultHandler;
        Middleware middleware = (message, next) -> next.handle(message);
        final List<Class<? extends Throwable>> permanent = new ArrayList<>(List.of(PermanentException.class));
        int concurrency = 1;
        Duration grace = Arguments.FOREVER;
        private Long leaseSeconds;
        private String name;
        private String version;

        private Builder(NixieClient client, String queue, Handler handler, ResultHandler resultHandler) {
            this.client = Objects.requireNonNull(client, "the client is null");
            this.queue = Arguments.queue(queue);
            this.handler = handler;
            this.resultHandler = resultHandler;
        }

        /** The number of handlers that run at once. The default is 1. */
        public Builder concurrency(int concurrency) {
            if (concurrency < 1) {
                throw new IllegalArgumentException("concurrency must be at least 1, but is " + concurrency);
            }
            this.concurrency = concurrency;
            return this;
        }

        /** Adds an exception type that counts as a {@link PermanentException}. */
        public Builder permanent(Class<? extends Throwable> type) {
            permanent.add(Objects.requireNonNull(type, "the exception type is null"));
            return this;
        }

        /** Wraps the handler. */
        public Builder middleware(Middleware middleware) {
            this.middleware = Objects.requireNonNull(middleware, "the middleware is null");
            return this;
        }

        /** The longest time after a crash until a message is delivered again. It does not limit a handler. The default is the queue's. */
        public Builder lease(Duration lease) {
            leaseSeconds = Arguments.roundUp(Arguments.positive("lease", lease));
            return this;
        }

        /**
         * How long a shutdown waits for running handlers before it interrupts them. Their messages return to the queue when they end, or
         * after two more seconds. The default is no limit.
         */
        public Builder grace(Duration grace) {
            this.grace = Arguments.notNegative("grace", grace);
            return this;
        }

        /** The name in the attempt history. The default is NIXIE_WORKER, or HOST:PID. */
        public Builder name(String name) {
            this.name = name;
            return this;
        }

        /** The version of the application. The default is NIXIE_WORKER_VERSION. */
        public Builder version(String version) {
            this.version = version;
            return this;
        }

        public Worker build() {
            Identity identity = Identity.of(name, version);
            ObjectNode claim = Json.object().put("worker", identity.name()).put("worker_version", identity.version());
            return new Worker(new Session(this, claim.put("lease_seconds", leaseSeconds)));
        }
    }
}
