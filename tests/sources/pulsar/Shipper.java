import java.util.concurrent.TimeUnit;
import org.apache.pulsar.client.api.*;

/** Publishes two orders, fails them until they are redriven, and then prints them. Arguments: service URL, topic. */
public class Shipper {
    public static class Order {
        public int id;
        public String note;
    }

    public static void main(String[] args) throws Exception {
        var schema = Schema.AVRO(Order.class);
        var client = PulsarClient.builder().serviceUrl(args[0]).operationTimeout(3, TimeUnit.MINUTES).build();
        var consumer = client.newConsumer(schema).topic(args[1]).subscriptionName("ship").subscriptionType(SubscriptionType.Shared)
            .negativeAckRedeliveryDelay(100, TimeUnit.MILLISECONDS)
            .deadLetterPolicy(DeadLetterPolicy.builder().maxRedeliverCount(1).initialSubscriptionName("nixie-orders").build())
            .subscribe();
        var producer = client.newProducer(schema).topic(args[1]).enableBatching(false).compressionType(CompressionType.ZLIB)
            .sendTimeout(0, TimeUnit.SECONDS).create();
        for (int id = 1; id <= 2; id++) {
            var order = new Order();
            order.id = id;
            order.note = "x".repeat(id == 1 ? 1 : 6_000_000); // the dead letter is not compressed, so it has two chunks
            producer.newMessage().key("key-" + id).value(order).send();
        }
        for (int done = 0; done < 2;) {
            var message = consumer.receive();
            if (message.hasProperty("nixie-redrive")) {
                System.out.println(message.getKey() + " " + message.getValue().id + " " + message.getValue().note.length());
                consumer.acknowledge(message);
                done++;
            } else {
                consumer.negativeAcknowledge(message);
            }
        }
        System.exit(0);
    }
}
