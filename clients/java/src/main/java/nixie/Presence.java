package nixie;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.Socket;
import java.net.URI;
import java.util.concurrent.CountDownLatch;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;

/**
 * An idle request that the kernel closes when this process dies. The server then ends the process's deliveries before their leases, so an
 * open connection is closed only after its replacement has opened, or when the worker has ended.
 *
 * <p>It uses a socket, because {@code java.net.http} hides the local port, from which the server sees whether there is a proxy.
 */
final class Presence {
    private static final int RETRY_MILLIS = 1000;
    private static final int REFUSED_MILLIS = 60_000;
    private static final int SILENCE_MILLIS = 30_000; // the server sends a heartbeat every 10 seconds

    private final Transport transport;
    private final CountDownLatch tried = new CountDownLatch(1);
    private final byte[] buffer = new byte[256];
    private volatile Socket held;
    private volatile boolean hasEnded;
    private volatile boolean isOpen;

    Presence(Transport transport) {
        this.transport = transport;
    }

    /** Waits briefly for the connection, because the first message may crash the process. */
    void start() throws InterruptedException {
        Session.daemons("nixie-presence").newThread(this::run).start();
        tried.await(RETRY_MILLIS, MILLISECONDS);
    }

    boolean isOpen() {
        return isOpen;
    }

    void end() {
        hasEnded = true;
        close(held);
    }

    private void run() {
        while (!hasEnded) {
            int delay = RETRY_MILLIS;
            try {
                delay = connect();
            } catch (IOException | RuntimeException | Error e) {
                // The poller reports an unreachable server. Logging an OutOfMemoryError could fail, and end this thread.
            }
            isOpen = false;
            tried.countDown();
            Session.pause(delay);
        }
        close(held);
    }

    /** Returns the delay until the next attempt, once the connection has been refused, closed or silent. */
    private int connect() throws IOException {
        Socket plain = new Socket(Proxy.NO_PROXY);
        try {
            String token = transport.token();
            Socket socket = request(plain, URI.create(transport.currentNode()), token);
            String head = new String(socket.getInputStream().readNBytes("HTTP/1.1 200".length()), ISO_8859_1);
            if (!head.endsWith(" 200")) {
                boolean isRefused = head.contains(" 4") && hasProblemType(socket) && !(head.endsWith(" 401") && transport.hasNewToken(token));
                return isRefused ? REFUSED_MILLIS : RETRY_MILLIS;
            }
            close(held);
            held = plain;
            isOpen = true;
            tried.countDown();
            socket.setSoTimeout(SILENCE_MILLIS);
            while (!hasEnded && socket.getInputStream().read(buffer) >= 0) {
                continue;
            }
            return RETRY_MILLIS;
        } finally {
            if (held != plain) {
                close(plain);
            }
        }
    }

    /** Reads the rest of the head. An error with another content type is from a proxy. */
    private static boolean hasProblemType(Socket socket) throws IOException {
        return new BufferedReader(new InputStreamReader(socket.getInputStream(), ISO_8859_1)).lines().skip(1)
                .takeWhile(line -> !line.isEmpty()).anyMatch("Content-Type: application/problem+json"::equalsIgnoreCase);
    }

    private Socket request(Socket plain, URI node, String token) throws IOException {
        boolean isTls = node.getScheme().equals("https");
        int port = node.getPort() >= 0 ? node.getPort() : isTls ? 443 : 80;
        plain.connect(new InetSocketAddress(node.getHost(), port), (int) Transport.CONNECT_TIMEOUT.toMillis());
        plain.setSoTimeout(SILENCE_MILLIS);
        Socket socket = plain;
        if (isTls) {
            SSLSocket tls = (SSLSocket) transport.sslContext().getSocketFactory().createSocket(plain, node.getHost(), port, true);
            SSLParameters parameters = tls.getSSLParameters();
            parameters.setEndpointIdentificationAlgorithm("HTTPS");
            tls.setSSLParameters(parameters);
            socket = tls;
        }
        String body = "{\"local_port\":" + plain.getLocalPort() + "}";
        String request = "PUT " + node.getRawPath() + "/presence HTTP/1.1\r\nHost: " + node.getRawAuthority()
                + "\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: " + body.length()
                + "\r\nNixie-Process: " + Identity.PROCESS_ID + (token.isEmpty() ? "" : "\r\nAuthorization: Bearer " + token) + "\r\n\r\n";
        socket.getOutputStream().write((request + body).getBytes(ISO_8859_1));
        return socket;
    }

    private static void close(Socket socket) {
        try {
            if (socket != null) {
                socket.close();
            }
        } catch (IOException e) {
            // The descriptor is released anyway.
        }
    }
}
