package fifo;

import io.awspring.cloud.sqs.annotation.SqsListener;
import java.io.IOException;
import java.net.URI;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;

/** For test_spring_fifo.py. As by default, a failed message and the rest of its group are left to time out. Usage: SHOP */
@SpringBootApplication
public class FifoWorker {
    @Value("${shop}")
    private String shop;

    @SqsListener("batches.fifo")
    void batches(String order) throws IOException {
        process("batches.fifo");
    }

    @SqsListener(value = "singles.fifo", maxMessagesPerPoll = "1", maxConcurrentMessages = "1")
    void singles(String order) throws IOException {
        process("singles.fifo");
    }

    private void process(String queue) throws IOException {
        URI.create(shop + "/" + queue).toURL().openStream().close();
    }

    public static void main(String[] arguments) {
        new SpringApplicationBuilder(FifoWorker.class)
            .properties("spring.cloud.aws.sqs.endpoint=" + arguments[0], "shop=" + arguments[0], "logging.level.io.awspring=off").run();
    }
}
