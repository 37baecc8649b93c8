import com.google.api.core.ApiFuture;
import com.google.api.core.ApiFutures;
import com.google.api.gax.core.CredentialsProvider;
import com.google.api.gax.core.FixedCredentialsProvider;
import com.google.api.gax.grpc.GrpcTransportChannel;
import com.google.api.gax.rpc.FixedTransportChannelProvider;
import com.google.api.gax.rpc.TransportChannelProvider;
import com.google.auth.oauth2.AccessToken;
import com.google.auth.oauth2.OAuth2Credentials;
import com.google.cloud.pubsub.v1.*;
import com.google.protobuf.ByteString;
import com.google.pubsub.v1.DeadLetterPolicy;
import com.google.pubsub.v1.PubsubMessage;
import com.google.pubsub.v1.Subscription;
import io.grpc.Grpc;
import io.grpc.TlsChannelCredentials;
import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;

/** A worker for Google's Pub/Sub SDK for Java, which always uses TLS. ../README.md describes what it must do. */
public class Worker {
    static final String ORDERS = "projects/shop/topics/orders", DEAD = "projects/shop/topics/dead";
    static final String BILLING = "projects/shop/subscriptions/billing", SHIPPING = "projects/shop/subscriptions/shipping";
    static String shop;
    static TransportChannelProvider channel;
    static CredentialsProvider credentials;

    static boolean call(String path, PubsubMessage message, String query) {
        try {
            var url = URI.create(shop + path + "?order=" + message.getData().toStringUtf8() + query).toURL();
            return ((HttpURLConnection) url.openConnection()).getResponseCode() == 200;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    static void bill(PubsubMessage message, AckReplyConsumer reply) {
        String city = URLEncoder.encode(message.getAttributesOrThrow("city"), StandardCharsets.UTF_8);
        if (call("/bill", message, "&attempt=" + Subscriber.getDeliveryAttempt(message) + "&city=" + city)) reply.ack();
        else reply.nack();
    }

    static void ship(PubsubMessage message, AckReplyConsumerWithResponse reply) {
        try {
            if (!call("/ship", message, "&key=" + message.getOrderingKey())) reply.nack();
            else if (reply.ack().get() == AckResponse.SUCCESSFUL) call("/confirmed", message, "");
        } catch (Exception e) {
            e.printStackTrace();
        }
    }

    static void create() throws IOException {
        var topics = TopicAdminClient.create(
            TopicAdminSettings.newBuilder().setTransportChannelProvider(channel).setCredentialsProvider(credentials).build());
        var subscriptions = SubscriptionAdminClient.create(
            SubscriptionAdminSettings.newBuilder().setTransportChannelProvider(channel).setCredentialsProvider(credentials).build());
        topics.createTopic(ORDERS);
        topics.createTopic(DEAD);
        subscriptions.createSubscription(Subscription.newBuilder().setName(BILLING).setTopic(ORDERS)
            .setDeadLetterPolicy(DeadLetterPolicy.newBuilder().setDeadLetterTopic(DEAD).setMaxDeliveryAttempts(5)).build());
        subscriptions.createSubscription(Subscription.newBuilder().setName(SHIPPING).setTopic(ORDERS)
            .setEnableMessageOrdering(true).setEnableExactlyOnceDelivery(true).build());
    }

    static void publish(int count) throws Exception {
        var publisher = Publisher.newBuilder(ORDERS).setChannelProvider(channel).setCredentialsProvider(credentials)
            .setEnableMessageOrdering(true).setEnableCompression(true).setCompressionBytesThreshold(1).build();
        var sent = new ArrayList<ApiFuture<String>>();
        for (int n = 1; n <= count; n++)
            sent.add(publisher.publish(PubsubMessage.newBuilder().setData(ByteString.copyFromUtf8(String.valueOf(n)))
                .putAttributes("city", "Z\u00fcrich").setOrderingKey("customer-" + n % 3).build()));
        ApiFutures.allAsList(sent).get();
    }

    static Subscriber start(Subscriber.Builder builder) {
        Subscriber subscriber = builder.setChannelProvider(channel).setCredentialsProvider(credentials).build();
        subscriber.startAsync().awaitRunning();
        return subscriber;
    }

    public static void main(String[] args) throws Exception {
        shop = args[1];
        var tls = TlsChannelCredentials.newBuilder().trustManager(new File(System.getenv("SSL_CERT_FILE"))).build();
        channel = FixedTransportChannelProvider.create(GrpcTransportChannel.create(Grpc.newChannelBuilder(args[0], tls).build()));
        credentials = FixedCredentialsProvider.create(OAuth2Credentials.create(new AccessToken(System.getenv("TOKEN"), null)));
        create();
        publish(Integer.parseInt(args[2]));
        start(Subscriber.newBuilder(SHIPPING, (MessageReceiverWithAckResponse) Worker::ship));
        start(Subscriber.newBuilder(BILLING, (MessageReceiver) Worker::bill)).awaitTerminated();
    }
}
