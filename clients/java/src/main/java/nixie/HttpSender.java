package nixie;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.io.IOException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import javax.net.ssl.SSLContext;

/**
 * Sends single requests within a time limit, without the application's threads. It is thread-safe.
 *
 * <p>{@code sendAsync} completes on the common pool whatever the client's executor, so a thread of the library calls {@code send}. The
 * caller watches the time: {@code send} has no limit for a body, and never returns if an Error has ended the thread of its HttpClient.
 */
final class HttpSender {
    private static final Duration TIMER_MARGIN = Duration.ofSeconds(1);
    private static final ExecutorService THREADS = Executors.newCachedThreadPool(Session.daemons("nixie-request"));

    private final HttpClient.Builder builder;
    private volatile HttpClient http;
    private volatile boolean mayHaveIdleConnections;

    HttpSender(HttpClient.Builder builder) {
        this.builder = builder;
        http = builder.build();
    }

    SSLContext sslContext() {
        return http.sslContext();
    }

    /** Allows {@code limit} for the head of the reply, and from then on again for its body. */
    HttpResponse<byte[]> send(HttpRequest request, Duration limit) throws IOException, InterruptedException {
        HttpClient client = http;
        AtomicLong waitingSince = new AtomicLong(System.nanoTime());
        Future<HttpResponse<byte[]>> response = THREADS.submit(() -> client.send(request, head -> {
            waitingSince.set(System.nanoTime());
            mayHaveIdleConnections = true;
            return HttpResponse.BodySubscribers.ofByteArray();
        }));
        try {
            try {
                return response.get(limit.plus(TIMER_MARGIN).toNanos(), NANOSECONDS);
            } catch (TimeoutException e) {
                return response.get(limit.toNanos() - (System.nanoTime() - waitingSince.get()), NANOSECONDS);
            }
        } catch (TimeoutException e) {
            replace(client);
            throw new HttpTimeoutException("no complete response in time");
        } catch (ExecutionException e) {
            IOException error = e.getCause() instanceof IOException cause ? cause : new IOException(e.getCause());
            // Each idle connection could cost another timeout, and an HttpClient cannot close them.
            if (isClientBroken(error) || error instanceof HttpTimeoutException && mayHaveIdleConnections) {
                replace(client);
            }
            throw error;
        } finally {
            response.cancel(true);
        }
    }

    private static boolean isClientBroken(IOException error) {
        return error.getCause() instanceof RuntimeException || error.getCause() instanceof Error
                || String.valueOf(error.getMessage()).contains("selector manager closed");
    }

    private synchronized void replace(HttpClient broken) {
        if (http == broken) {
            mayHaveIdleConnections = false;
            http = builder.build();
        }
    }
}
