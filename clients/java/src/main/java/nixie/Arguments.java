package nixie;

import java.time.Duration;
import java.util.Objects;

/** Validates the caller's arguments, and supplies their defaults from the environment. */
final class Arguments {
    /** Longer durations would overflow as nanoseconds. */
    static final Duration FOREVER = Duration.ofDays(36500);

    private Arguments() {}

    static String queue(String name) {
        if (Objects.requireNonNull(name, "the queue name is null").isEmpty()) {
            throw new IllegalArgumentException("the queue name is empty");
        }
        return name;
    }

    static Duration notNegative(String name, Duration value) {
        if (Objects.requireNonNull(value, name + " is null").isNegative()) {
            throw new IllegalArgumentException(name + " must not be negative, but is " + value);
        }
        return value.compareTo(FOREVER) > 0 ? FOREVER : value;
    }

    static Duration positive(String name, Duration value) {
        if (notNegative(name, value).isZero()) {
            throw new IllegalArgumentException(name + " must be positive");
        }
        return notNegative(name, value);
    }

    static long roundUp(Duration value) {
        return value.getSeconds() + (value.getNano() > 0 ? 1 : 0);
    }

    /** Returns the value, the variable or the fallback, whichever is first set and not empty. */
    static String orVariable(String value, String variable, String fallback) {
        String found = value == null || value.isEmpty() ? System.getenv(variable) : value;
        return found == null || found.isEmpty() ? fallback : found;
    }
}
