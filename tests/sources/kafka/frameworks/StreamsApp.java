import java.util.Map;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.Record;

/** Arguments: brokers, topic, dead-letter topic, application id. */
public class StreamsApp implements Processor<String, String, Void, Void> {
    @Override
    public void process(Record<String, String> record) {
        Handler.handle(record.key(), record.value(), record.headers(), Header::key);
    }

    public static void main(String[] args) {
        var topology = new Topology()
            .addSource("input", new StringDeserializer(), new StringDeserializer(), args[1])
            .addProcessor("handler", StreamsApp::new, "input");
        new KafkaStreams(topology, new StreamsConfig(Map.of(
            "bootstrap.servers", args[0],
            "errors.dead.letter.queue.topic.name", args[2],
            "application.id", args[3],
            "state.dir", "state",
            "processing.exception.handler", LogAndContinueProcessingExceptionHandler.class))).start();
    }
}
