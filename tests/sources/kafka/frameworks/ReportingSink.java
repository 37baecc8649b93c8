import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** A sink connector that reports failed records to Connect's dead-letter topic. */
public class ReportingSink extends SinkConnector {
    public String version() { return "1"; }
    public void start(Map<String, String> settings) {}
    public void stop() {}
    public ConfigDef config() { return new ConfigDef(); }
    public Class<Task> taskClass() { return Task.class; }
    public List<Map<String, String>> taskConfigs(int max) { return List.of(Map.of()); }

    public static class Task extends SinkTask {
        public String version() { return "1"; }
        public void start(Map<String, String> settings) {}
        public void stop() {}

        public void put(Collection<SinkRecord> records) {
            for (var record : records) {
                try {
                    Handler.handle(record.key(), record.value(), record.headers(), Header::key);
                } catch (IllegalStateException e) {
                    context.errantRecordReporter().report(record, e);
                }
            }
        }
    }
}
