package nixie;

import java.time.Duration;

/** Thrown by a handler, this exception returns the message to the queue for a delay, without using an attempt. */
public final class PostponeException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final Duration delay;

    /** The delay is at most 365 days, and is rounded up to seconds. */
    public PostponeException(Duration delay) {
        super("postponed for " + delay, null, false, false);
        this.delay = Arguments.notNegative("delay", delay);
        if (delay.compareTo(Duration.ofDays(365)) > 0) {
            throw new IllegalArgumentException("delay must be at most 365 days, but is " + delay);
        }
    }

    public Duration delay() {
        return delay;
    }
}
