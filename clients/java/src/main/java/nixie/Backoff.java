package nixie;

import static java.lang.System.Logger.Level.DEBUG;
import static java.lang.System.Logger.Level.WARNING;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;

/** The delays in one series of failed attempts. There is none until every node has been tried. */
final class Backoff {
    private static final long MIN_MILLIS = 100;
    private static final long MAX_MILLIS = 2000;
    private static final int MAX_WARNINGS = 8;

    private final Transport transport;
    private final Set<String> errors = new HashSet<>();
    private int failures;
    private long startedAt;

    Backoff(Transport transport) {
        this.transport = transport;
    }

    long nextDelayMillis(NixieException error) {
        if (failures++ == 0) {
            startedAt = System.nanoTime();
        }
        if (failures % transport.nodes.size() != 0) {
            return 0;
        }
        long ceiling = Math.min(MIN_MILLIS << Math.min(rounds() - 1, 16), MAX_MILLIS);
        long requested = error instanceof UnavailableException unavailable ? unavailable.retryAfterSeconds * 1000 : 0;
        return Math.max(ThreadLocalRandom.current().nextLong(ceiling / 2, ceiling), Math.min(requested, MAX_MILLIS));
    }

    /** Only an error that is new in this series is a warning. */
    void logRetry(String action, NixieException error) {
        boolean isNew = errors.size() < MAX_WARNINGS && errors.add(error.getMessage());
        NixieClient.LOG.log(isNew ? WARNING : DEBUG, "cannot " + action + " messages, retrying: " + error.getMessage());
    }

    void reset() {
        failures = 0;
        errors.clear();
    }

    /** Returns how often every node has been tried. */
    int rounds() {
        return failures / transport.nodes.size();
    }

    boolean isExhausted() {
        return rounds() > 0 && System.nanoTime() - startedAt >= transport.retryFor.toNanos();
    }
}
