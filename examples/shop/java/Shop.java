import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.propagation.ContextPropagators;
import io.opentelemetry.exporter.logging.otlp.OtlpJsonLoggingSpanExporter;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.time.Duration;
import nixie.Job;
import nixie.Message;
import nixie.NixieClient;
import nixie.PermanentException;
import nixie.PostponeException;
import nixie.Worker;

/** One worker for several kinds of job. It needs the artifacts nixie, opentelemetry-sdk and opentelemetry-exporter-logging-otlp. */
public record Shop(NixieClient client, Tracing tracing) {
    record ShopJob(String kind, String email) {}

    void placeOrder(ShopJob order, long id) {
        // With the kind as the key, `protect` recognizes an outage of one kind of job.
        // With the idempotency key, a repeated attempt enqueues no second receipt.
        client.enqueue("shop", tracing.inject(Job.builder(new ShopJob("receipt", order.email())))
                .key("receipt").idempotencyKey("receipt-" + id).build());
    }

    void sendReceipt(ShopJob receipt) {
        if (receipt.email() == null) {
            throw new PermanentException("the order has no email address");
        }
        System.out.println("receipt to " + receipt.email());
    }

    void handle(Message message) {
        ShopJob job = message.json(ShopJob.class);
        switch (job.kind()) {
            case "order" -> placeOrder(job, message.id());
            case "receipt" -> sendReceipt(job);
            case "restock" -> throw new PostponeException(Duration.ofHours(1)); // the supplier is closed
            // Not permanent, because a newer worker may know it.
            default -> throw new IllegalArgumentException("unknown kind of job: " + job.kind());
        }
    }

    public static void main(String[] args) {
        var provider = SdkTracerProvider.builder().addSpanProcessor(SimpleSpanProcessor.create(OtlpJsonLoggingSpanExporter.create()));
        var tracing = new Tracing(OpenTelemetrySdk.builder().setTracerProvider(provider.build())
                .setPropagators(ContextPropagators.create(W3CTraceContextPropagator.getInstance())).build());
        var shop = new Shop(NixieClient.create(), tracing);
        Worker.builder(shop.client, "shop", shop::handle).concurrency(4).middleware(tracing).build().run();
    }
}
