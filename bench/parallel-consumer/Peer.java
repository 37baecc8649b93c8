import io.confluent.parallelconsumer.ParallelConsumerOptions;
import io.confluent.parallelconsumer.ParallelStreamProcessor;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Processes a topic in key order, and prints the records per second. Arguments: BROKERS TOPIC THREADS HANDLER_MS WARM_UP RECORDS. */
public class Peer {
    public static void main(String[] args) throws InterruptedException {
        int handlerMs = Integer.parseInt(args[3]), warmUp = Integer.parseInt(args[4]), records = Integer.parseInt(args[5]);
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.id", UUID.randomUUID().toString(),
                "enable.auto.commit", false, "auto.offset.reset", "earliest");
        var processor = ParallelStreamProcessor.createEosStreamProcessor(ParallelConsumerOptions.<String, byte[]>builder()
                .consumer(new KafkaConsumer<>(config, new StringDeserializer(), new ByteArrayDeserializer()))
                .ordering(ParallelConsumerOptions.ProcessingOrder.KEY)
                .maxConcurrency(Integer.parseInt(args[2]))
                .build());
        CountDownLatch warm = new CountDownLatch(warmUp), done = new CountDownLatch(warmUp + records);
        processor.subscribe(List.of(args[1]));
        processor.poll(context -> {
            try {
                Thread.sleep(handlerMs);
            } catch (InterruptedException e) {
                throw new IllegalStateException(e);
            }
            warm.countDown();
            done.countDown();
        });
        warm.await();
        long begin = System.nanoTime();
        done.await();
        System.out.println(records * 1e9 / (System.nanoTime() - begin));
        System.exit(0);
    }
}
