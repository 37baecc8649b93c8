import jakarta.jms.JMSContext;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ExecutorCompletionService;
import java.util.concurrent.Executors;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Eight transacted sessions on one connection, as in Spring's listener container. The payload is the id of an order. */
public class Worker {
    static Void consume(JMSContext session) throws Exception {
        var consumer = session.createConsumer(session.createQueue("orders"));
        while (true) {
            String id = new String(consumer.receiveBody(byte[].class), StandardCharsets.UTF_8);
            String url = "%s/attempt?id=%s&version=%s&pid=%d".formatted(
                System.getenv("LEDGER_URL"), id, System.getenv("NIXIE_WORKER_VERSION"), ProcessHandle.current().pid());
            try (var response = URI.create(url).toURL().openStream()) {
                switch (new String(response.readAllBytes(), StandardCharsets.UTF_8)) {
                    case "ok" -> session.commit();
                    case "crash" -> Runtime.getRuntime().halt(1);
                    default -> session.rollback();
                }
            }
        }
    }

    public static void main(String[] args) throws Exception {
        var connection = new JmsConnectionFactory("guest", "guest", args[0]).createContext();
        var sessions = new ExecutorCompletionService<Void>(Executors.newCachedThreadPool());
        for (int i = 0; i < 8; i++) {
            var session = connection.createContext(JMSContext.SESSION_TRANSACTED);
            sessions.submit(() -> consume(session));
        }
        sessions.take().get();
    }
}
