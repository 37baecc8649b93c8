import java.time.LocalDate;
import java.util.List;
import java.util.concurrent.CompletableFuture;

public class Bugs {
    enum Currency { EUR }
    record Order(String customer, String address) {}

    static int label(Order order) {
        return order.customer().length() + order.address().length();
    }

    static void charge(int status, int n) {
        throw new IllegalStateException("payment service returned " + status + " for order " + (1000 + 37 * n));
    }

    static void listen(Runnable handler) {
        try {
            handler.run();
        } catch (RuntimeException e) {
            throw new RuntimeException("Listener threw exception", e);
        }
    }

    public static void main(String[] args) {
        int n = Integer.parseInt(args[1]);
        listen(() -> {
            switch (args[0]) {
                case "null_customer" -> label(new Order(null, "a"));
                case "null_address" -> label(new Order("c", null));
                case "status_402" -> charge(402, n);
                case "status_502" -> charge(502, n);
                case "date" -> LocalDate.parse(List.of("31.12.2025", "tomorrow", "12/01/26", "March 3").get(n));
                case "enum" -> Currency.valueOf(List.of("XAU", "BTC", "usd", "DM").get(n));
                case "index" -> List.of(1, 2, 3).subList(0, 2).get(5 * n + 2);
                default -> CompletableFuture.supplyAsync(() -> n / (n - n)).join();
            }
        });
    }
}
