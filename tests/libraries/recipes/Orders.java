import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.locks.LockSupport;

/** The application that the recipes of docs/workers/java.md call. */
final class Orders {
    static void handle(String body) {
        System.out.println("start " + body);
        if (body.equals("broken")) {
            Thread.currentThread().interrupt();
            throw new AssertionError("not an Exception");
        }
        if (body.equals("invalid")) throw new IllegalArgumentException("not an order");
        while (body.equals("slow") && !Files.exists(Path.of("gate"))) LockSupport.parkNanos(10_000_000);
        try {
            if (body.equals("failing")) charge();
        } catch (ArithmeticException e) {
            throw new IllegalStateException("checkout failed", e);
        }
        System.out.println("done " + body);
    }

    static void charge() {
        throw new ArithmeticException("no exchange rate");
    }
}
