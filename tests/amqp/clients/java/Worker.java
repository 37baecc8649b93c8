import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;

/** Java consumers. ../README.md describes what they must do. */
public class Worker {
    static void rabbitmq(int port) throws Exception {
        var factory = new ConnectionFactory();
        factory.setHost("127.0.0.1");
        factory.setPort(port);
        var channel = factory.newConnection().createChannel();
        channel.basicConsume("orders", (tag, delivery) -> channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false), tag -> { });
    }

    static void rabbitmqAmqp1(int port) {
        var connection = new AmqpEnvironmentBuilder().build().connectionBuilder().uri("amqp://guest:guest@127.0.0.1:" + port).build();
        connection.consumerBuilder().queue("orders").messageHandler((context, message) -> context.accept()).build();
    }

    static void spring(int port) {
        var container = new SimpleMessageListenerContainer(new CachingConnectionFactory("127.0.0.1", port));
        container.setQueueNames("orders");
        container.setMessageListener(message -> { });
        container.start();
    }

    static void jms(int port) {
        var context = new JmsConnectionFactory("guest", "guest", "failover:(amqp://127.0.0.1:" + port + ")").createContext();
        context.createConsumer(context.createQueue("orders")).setMessageListener(message -> { });
    }

    public static void main(String[] args) throws Exception {
        int port = Integer.parseInt(args[1]);
        switch (args[0]) {
            case "java" -> rabbitmq(port);
            case "java-amqp1" -> rabbitmqAmqp1(port);
            case "spring" -> spring(port);
            case "jms" -> jms(port);
            default -> throw new IllegalArgumentException(args[0]);
        }
        Thread.currentThread().join();
    }
}
