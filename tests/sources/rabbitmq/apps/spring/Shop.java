import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import org.springframework.amqp.core.BindingBuilder;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.core.TopicExchange;
import org.springframework.amqp.rabbit.config.RetryInterceptorBuilder;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;
import org.springframework.amqp.rabbit.listener.adapter.MessageListenerAdapter;
import org.springframework.amqp.rabbit.retry.RepublishMessageRecoverer;

/** Spring AMQP with one retry and RepublishMessageRecoverer. Arguments: port, queue, count. */
public class Shop {
    public void handleMessage(String number) throws IOException {
        boolean isFixed = Files.exists(Path.of("fixed"));
        Files.writeString(Path.of("ledger"), (isFixed ? "done " : "failed ") + number + "\n", StandardOpenOption.CREATE,
                          StandardOpenOption.APPEND);
        if (!isFixed) {
            throw new IllegalStateException("no stock");
        }
    }

    public static void main(String[] args) {
        var connections = new CachingConnectionFactory("127.0.0.1", Integer.parseInt(args[0]));
        var work = new Queue(args[1]);
        var failed = new Queue(args[1] + ".dlq");
        var events = new TopicExchange(args[1] + ".events");
        var errors = new TopicExchange(args[1] + ".errors");
        var admin = new RabbitAdmin(connections);
        admin.declareQueue(work);
        admin.declareQueue(failed);
        admin.declareExchange(events);
        admin.declareExchange(errors);
        admin.declareBinding(BindingBuilder.bind(work).to(events).with("order.#"));
        admin.declareBinding(BindingBuilder.bind(failed).to(errors).with("error.order.#"));

        var template = new RabbitTemplate(connections);
        for (int number = 0; number < Integer.parseInt(args[2]); number++) {
            template.convertAndSend(events.getName(), "order.paid." + number, Integer.toString(number));
        }
        var container = new SimpleMessageListenerContainer(connections);
        container.setQueues(work);
        container.setMessageListener(new MessageListenerAdapter(new Shop()));
        var recoverer = new RepublishMessageRecoverer(template, errors.getName()).includeStackTrace(Boolean.getBoolean("traces"));
        container.setAdviceChain(RetryInterceptorBuilder.stateless().maxRetries(1).backOffOptions(1, 1, 2).recoverer(recoverer).build());
        container.start();
    }
}
