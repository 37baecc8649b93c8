package shop;

import io.awspring.cloud.sqs.annotation.SqsListener;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** An ordinary application, which knows nothing of Nixie or OpenTelemetry. */
@SpringBootApplication
public class Worker {
    @SqsListener("payments")
    void charge(String order) {
        throw new IllegalStateException("no answer for order " + order);
    }

    @RabbitListener(queues = "parcels")
    void ship(String order) {
        throw new UnsupportedOperationException("no carrier for order " + order);
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Worker.class, arguments);
    }
}
