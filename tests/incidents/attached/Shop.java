import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;
import tools.jackson.databind.json.JsonMapper;

/** A Spring Kafka consumer that retries an order once and then dead-letters it. The ledger decides the outcome of each attempt. */
@EnableKafka
public class Shop {
    public record Order(String id, String currency, String shipping, int amount) {}

    static class CurrencyError extends RuntimeException {
        private static final long serialVersionUID = 1;

        CurrencyError(String currency) {
            super("unsupported currency " + currency);
        }
    }

    static class ShippingError extends RuntimeException {
        private static final long serialVersionUID = 1;

        ShippingError(String shipping) {
            super("unsupported shipping " + shipping);
        }
    }

    static void convert(Order order) {
        throw new CurrencyError(order.currency());
    }

    static void ship(Order order) {
        throw new ShippingError(order.shipping());
    }

    static String attempt(Order order) throws IOException {
        String url = "%s/attempt?id=%s&version=%s&pid=%d".formatted(
            System.getenv("LEDGER_URL"), order.id(), System.getenv("NIXIE_WORKER_VERSION"), ProcessHandle.current().pid());
        try (var response = URI.create(url).toURL().openStream()) {
            return new String(response.readAllBytes(), StandardCharsets.UTF_8);
        }
    }

    @KafkaListener(topics = "${topic}", groupId = "${group}", concurrency = "${threads}")
    void handle(String json) throws IOException, TimeoutException {
        Order order = JsonMapper.shared().readValue(json, Order.class);
        switch (attempt(order)) {
            case "crash" -> Runtime.getRuntime().halt(1);
            case "timeout" -> throw new TimeoutException("the payment service did not respond");
            case "currency" -> convert(order);
            case "shipping" -> ship(order);
            default -> {}
        }
    }

    @Bean
    static ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        String brokers = System.getProperty("brokers");
        var template = new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(
            Map.<String, Object>of("bootstrap.servers", brokers, "linger.ms", 0), new StringSerializer(), new StringSerializer()));
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        // Each failure waits for the pending fetch, and each crash for the session to expire.
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(Map.<String, Object>of(
            "bootstrap.servers", brokers, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 10 * Integer.getInteger("threads"),
            "session.timeout.ms", 5000, "heartbeat.interval.ms", 500), new StringDeserializer(), new StringDeserializer()));
        factory.setCommonErrorHandler(new DefaultErrorHandler(new DeadLetterPublishingRecoverer(template), new FixedBackOff(0, 1)));
        return factory;
    }

    public static void main(String[] args) {
        new AnnotationConfigApplicationContext(Shop.class).registerShutdownHook();
    }
}
