package nixie;

import static java.lang.System.Logger.Level.ERROR;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ThreadPoolExecutor;

/** Logs final failures in a thread of its own, because an application's appender for errors may be slow, such as one that sends mail. */
final class FailureLog {
    private static final int MAX_BACKLOG = 1000;

    private final ExecutorService logger = new ThreadPoolExecutor(0, 1, 60, SECONDS, new ArrayBlockingQueue<>(MAX_BACKLOG),
            Session.daemons("nixie-logger"), new ThreadPoolExecutor.CallerRunsPolicy());

    /** The exception can be null. */
    void add(String text, Throwable exception) {
        logger.execute(() -> {
            try {
                NixieClient.LOG.log(ERROR, text, exception);
            } catch (RuntimeException | Error e) {
                // An exception that cannot be printed must not stop the worker.
            }
        });
    }

    /** Waits until the backlog has been logged. */
    void close() {
        logger.shutdown();
        try {
            logger.awaitTermination(Long.MAX_VALUE, SECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
