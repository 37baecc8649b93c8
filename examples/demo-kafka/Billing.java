import java.math.BigDecimal;
import java.util.Map;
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

/** An ordinary Spring Kafka consumer with a dead-letter topic. Version 1 cannot parse amounts with cents. */
@EnableKafka
public class Billing {
    @KafkaListener(topics = "${topic}", groupId = "${group}")
    void bill(String order) {
        String[] fields = order.split(",");
        BigDecimal amount = Integer.getInteger("version") == 1 ? new BigDecimal(Integer.parseInt(fields[1])) : new BigDecimal(fields[1]);
        if (amount.signum() < 0) {
            throw new IllegalArgumentException("order " + fields[0] + " has a negative amount");
        }
        System.out.println(order);
    }

    @Bean
    static ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", System.getProperty("brokers"), "auto.offset.reset", "earliest", "fetch.max.wait.ms", 10);
        var template = new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(settings, new StringSerializer(), new StringSerializer()));
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer()));
        factory.setCommonErrorHandler(new DefaultErrorHandler(new DeadLetterPublishingRecoverer(template), new FixedBackOff(0, 2)));
        factory.getContainerProperties().setDeliveryAttemptHeader(true);
        return factory;
    }

    public static void main(String[] args) {
        new AnnotationConfigApplicationContext(Billing.class).registerShutdownHook();
    }
}
