import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Arguments: brokers, topic, share group. */
public class ShareApp {
    public static void main(String[] args) {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "group.id", args[2], "share.acknowledgement.mode", "explicit");
        var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(args[1]));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                try {
                    Handler.handle(record.key(), record.value(), record.headers(), Header::key);
                    consumer.acknowledge(record, AcknowledgeType.ACCEPT);
                } catch (IllegalStateException e) {
                    consumer.acknowledge(record, AcknowledgeType.REJECT);
                }
            }
            consumer.commitSync();
        }
    }
}
