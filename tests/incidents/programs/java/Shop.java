import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.util.concurrent.TimeoutException;
import nixie.NixieClient;
import nixie.Worker;

/** The consumer with the Java library. The ledger decides the outcome of each attempt. */
@SuppressWarnings("serial")
public final class Shop {
    record Order(String id, String currency, String shipping) {}

    static class CurrencyError extends Exception {
        CurrencyError(String message) {
            super(message);
        }
    }

    /** An Error, which a catch of Exception would miss. */
    static class ShippingError extends Error {
        ShippingError(String message) {
            super(message);
        }
    }

    static void convert(Order order) throws CurrencyError {
        throw new CurrencyError("unsupported currency " + order.currency());
    }

    static void ship(Order order) {
        throw new ShippingError("unsupported shipping " + order.shipping());
    }

    /** This kind of request cannot be interrupted, so a hang lasts. */
    static String attempt(Order order) throws IOException {
        String url = "%s/attempt?id=%s&version=%s&pid=%s%d".formatted(System.getenv("LEDGER_URL"), order.id(),
                System.getenv("NIXIE_WORKER_VERSION"), System.getenv().getOrDefault("CONTAINER", ""), ProcessHandle.current().pid());
        try (InputStream response = URI.create(url).toURL().openStream()) {
            return new String(response.readAllBytes());
        }
    }

    static void handle(Order order) throws Exception {
        switch (attempt(order)) {
            case "crash" -> Runtime.getRuntime().halt(137);
            case "timeout" -> throw new TimeoutException("the payment service did not respond");
            case "currency" -> convert(order);
            case "shipping" -> ship(order);
            default -> {}
        }
    }

    public static void main(String[] args) {
        Worker.builder(NixieClient.create(), "orders", message -> handle(message.json(Order.class))).concurrency(8).build().run();
    }
}
