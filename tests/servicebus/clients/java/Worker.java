import com.azure.core.amqp.AmqpRetryMode;
import com.azure.core.amqp.AmqpRetryOptions;
import com.azure.core.exception.ResourceExistsException;
import com.azure.core.http.HttpClient;
import com.azure.core.util.IterableStream;
import com.azure.core.util.UrlBuilder;
import com.azure.messaging.servicebus.*;
import com.azure.messaging.servicebus.ServiceBusClientBuilder.ServiceBusReceiverClientBuilder;
import com.azure.messaging.servicebus.administration.*;
import com.azure.messaging.servicebus.administration.models.*;
import com.azure.messaging.servicebus.models.*;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.time.Duration;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;

/** A program for Microsoft's Service Bus SDK for Java. ../README.md describes what it must do. */
public class Worker {
    static String connectionString, shop;
    static ServiceBusClientBuilder client;

    static ServiceBusClientBuilder connect(String text, int retries) {
        var delay = Duration.ofMillis(50);
        var retry = new AmqpRetryOptions().setMode(AmqpRetryMode.FIXED).setMaxRetries(retries).setDelay(delay).setMaxDelay(delay);
        return new ServiceBusClientBuilder().connectionString(text).retryOptions(retry);
    }

    static boolean call(String path) {
        try {
            return ((HttpURLConnection) URI.create(shop + path).toURL().openConnection()).getResponseCode() == 200;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    static void report(Object... values) {
        System.out.println("> " + String.join(" ", List.of(values).stream().map(Object::toString).toList()));
    }

    static String bodies(Iterable<ServiceBusReceivedMessage> messages) {
        return String.join(" ", IterableStream.of(messages).stream().map(message -> message.getBody().toString()).toList());
    }

    static Object errorOf(Runnable action) {
        try {
            action.run();
            return "none";
        } catch (ServiceBusException e) {
            return e.getReason();
        }
    }

    static ServiceBusSenderClient sender(String queue) {
        return client.sender().queueName(queue).buildClient();
    }

    static ServiceBusReceiverClientBuilder receiver() {
        return client.receiver().maxAutoLockRenewDuration(Duration.ZERO);
    }

    static List<ServiceBusReceivedMessage> receive(ServiceBusReceiverClient receiver, int count) {
        var messages = new ArrayList<ServiceBusReceivedMessage>();
        while (messages.size() < count) receiver.receiveMessages(count - messages.size()).forEach(messages::add);
        return messages;
    }

    static void bill(ServiceBusReceivedMessageContext context) {
        var message = context.getMessage();
        if (!call("/bill?order=" + message.getBody() + "&attempt=" + (message.getDeliveryCount() + 1)))
            throw new IllegalStateException("billing failed");
    }

    static void work() throws InterruptedException {
        client = connect(connectionString, 1000);
        sender("orders").sendMessages(IntStream.rangeClosed(1, 12).mapToObj(order -> new ServiceBusMessage("" + order)).toList());
        client.processor().queueName("orders").processMessage(Worker::bill)
            .processError(context -> System.out.println(context.getException())).buildProcessorClient().start();
        Thread.currentThread().join();
    }

    static void receiveWithDefaults() throws InterruptedException {
        new ServiceBusClientBuilder().connectionString(connectionString).processor().queueName("orders").processMessage(context -> { })
            .processError(context -> System.out.println(context.getException())).buildProcessorClient().start();
        Thread.currentThread().join();
    }

    /** The SDK always uses HTTPS on port 443, so the HTTP client redirects its requests. */
    static ServiceBusAdministrationClient connectAdmin(String text) {
        var server = URI.create(text.split("[=;]")[1]);
        var http = HttpClient.createDefault();
        return new ServiceBusAdministrationClientBuilder().connectionString(text).httpClient(request -> {
            var url = UrlBuilder.parse(request.getUrl()).setScheme("http").setHost(server.getHost()).setPort(server.getPort());
            return http.send(request.setUrl(url.toString()));
        }).buildClient();
    }

    static void createEntities(ServiceBusAdministrationClient admin) {
        var queue = admin.createQueue("tour", new CreateQueueOptions().setLockDuration(Duration.ofMinutes(5)).setMaxDeliveryCount(3));
        admin.updateQueue(queue.setMaxDeliveryCount(5));
        report("updated queue:", admin.getQueue("tour").getMaxDeliveryCount());
        try {
            admin.createQueue("tour");
        } catch (ResourceExistsException e) {
            report("existing queue:", e.getResponse().getStatusCode());
        }
        admin.createQueue("carts", new CreateQueueOptions().setSessionRequired(true));
        admin.createTopic("events");
        admin.createSubscription("events", "all");
        var rule = new CreateRuleOptions(new SqlRuleFilter("amount > 100")).setAction(new SqlRuleAction("SET lane = 'express'"));
        admin.createSubscription("events", "large", "large", new CreateSubscriptionOptions(), rule);
        admin.createRule("events", "vip", "large", new CreateRuleOptions(new CorrelationRuleFilter().setLabel("vip")));
        var rules = admin.listRules("events", "large").stream().toList();
        report("rules:", rules.get(0).getName(), rules.get(1).getName());
        report("rule:", ((SqlRuleFilter) rules.get(0).getFilter()).getSqlExpression());
    }

    static String queueNames(ServiceBusAdministrationClient admin) {
        return String.join(" ", admin.listQueues().stream().map(QueueProperties::getName).toList());
    }

    static void inspectEntities(ServiceBusAdministrationClient admin) {
        report("active messages:", admin.getQueueRuntimeProperties("carts").getActiveMessageCount());
        report("queues:", queueNames(admin));
        admin.deleteQueue("carts");
        report("queues after delete:", queueNames(admin));
    }

    static void sendAndPeek() {
        var sender = sender("tour");
        var receiver = receiver().queueName("tour").buildClient();
        var batch = sender.createMessageBatch();
        for (var body : List.of("a", "b", "c", "d")) {
            var message = new ServiceBusMessage(body);
            message.getApplicationProperties().put("city", "Z\u00fcrich");
            batch.tryAddMessage(message);
        }
        sender.sendMessages(batch);
        long number = sender.scheduleMessage(new ServiceBusMessage("later"), OffsetDateTime.now().plusHours(1));
        report("peek:", bodies(receiver.peekMessages(10, 1)));
        sender.cancelScheduledMessage(number);
        report("peek after cancel:", bodies(receiver.peekMessages(10, 1)));
    }

    static void settle() {
        var receiver = receiver().queueName("tour").buildClient();
        var messages = receive(receiver, 3);
        ServiceBusReceivedMessage a = messages.get(0), b = messages.get(1), c = messages.get(2);
        report("received:", a.getBody(), a.getApplicationProperties().get("city"), a.getDeliveryCount() + 1);
        var lockedUntil = a.getLockedUntil();
        call("/wait?seconds=60");
        report("renewed by:", Duration.between(lockedUntil, receiver.renewMessageLock(a)).toSeconds());
        receiver.defer(a);
        var deferred = receiver.receiveDeferredMessage(a.getSequenceNumber());
        receiver.complete(deferred);
        report("deferred:", deferred.getBody());
        receiver.deadLetter(b, new DeadLetterOptions().setDeadLetterReason("Invalid").setDeadLetterErrorDescription("no such city"));
        var letters = receiver().queueName("tour").subQueue(SubQueue.DEAD_LETTER_QUEUE).buildClient();
        var letter = receive(letters, 1).get(0);
        letters.complete(letter);
        report("dead letter:", letter.getBody(), letter.getDeadLetterReason(), letter.getDeadLetterErrorDescription());
        call("/wait?seconds=300");
        report("expired lock:", errorOf(() -> receiver.complete(c)));
        var deleter = receiver().queueName("tour").receiveMode(ServiceBusReceiveMode.RECEIVE_AND_DELETE).buildClient();
        report("deleted:", bodies(receive(deleter, 2)));
    }

    static void sessions() {
        var sender = sender("carts");
        for (var pair : new String[][] {{"x", "ann"}, {"y", "bob"}, {"z", "ann"}})
            sender.sendMessage(new ServiceBusMessage(pair[0]).setSessionId(pair[1]));
        var sessions = client.sessionReceiver().queueName("carts").maxAutoLockRenewDuration(Duration.ZERO).buildClient();
        try (var receiver = sessions.acceptNextSession()) {
            var messages = receive(receiver, 2);
            messages.forEach(receiver::complete);
            receiver.renewSessionLock();
            receiver.setSessionState("paid".getBytes());
            report("session:", receiver.getSessionId(), bodies(messages));
        }
        report("session state:", new String(sessions.acceptSession("ann").getSessionState()));
    }

    static void topics() {
        var sender = client.sender().topicName("events").buildClient();
        for (int amount : new int[] {50, 500}) {
            var message = new ServiceBusMessage("" + amount);
            message.getApplicationProperties().put("amount", amount);
            sender.sendMessage(message);
        }
        report("subscription all:", bodies(receive(receiver().topicName("events").subscriptionName("all").buildClient(), 2)));
        var large = receive(receiver().topicName("events").subscriptionName("large").buildClient(), 1).get(0);
        report("subscription large:", large.getBody(), large.getApplicationProperties().get("lane"));
    }

    /** Each transaction completes an order, sends an invoice and schedules a receipt. */
    static void transactions() {
        var sender = sender("tour");
        var receiver = receiver().queueName("tour").buildClient();
        sender.sendMessage(new ServiceBusMessage("order"));
        for (boolean commits : new boolean[] {false, true}) {
            var order = receive(receiver, 1).get(0);
            var transaction = sender.createTransaction();
            receiver.complete(order, new CompleteOptions().setTransactionContext(transaction));
            sender.sendMessage(new ServiceBusMessage("invoice"), transaction);
            sender.sendMessage(new ServiceBusMessage("receipt").setScheduledEnqueueTime(OffsetDateTime.now().plusHours(1)), transaction);
            if (commits) sender.commitTransaction(transaction);
            else sender.rollbackTransaction(transaction);
            report(commits ? "committed:" : "rolled back:", bodies(receiver.peekMessages(10, 1)));
            if (!commits) call("/wait?seconds=301"); // the order stays locked
        }
    }

    static void tour(ServiceBusAdministrationClient admin) {
        client = connect(connectionString, 0);
        createEntities(admin);
        sessions();
        topics();
        inspectEntities(admin);
        sendAndPeek();
        settle();
        report("missing entity:", errorOf(() -> sender("missing").sendMessage(new ServiceBusMessage("x"))));
        var stranger = connect(connectionString.replace("=secret", "=wrong"), 0);
        report("bad key:", errorOf(() -> stranger.sender().queueName("tour").buildClient().sendMessage(new ServiceBusMessage("x"))));
        transactions();
        report("done");
    }

    public static void main(String[] args) throws InterruptedException {
        connectionString = args[1];
        shop = args[2];
        if (args[0].equals("work")) work();
        else if (args[0].equals("receive")) receiveWithDefaults();
        else tour(connectAdmin(args[3]));
    }
}
