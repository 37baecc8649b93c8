package nixie;

import static java.lang.System.Logger.Level.ERROR;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The threads and shared state of one worker.
 *
 * <ol>
 *   <li>Each slot is free, reserved for a claim in flight, or holds one message from its claim until its outcome is sent. A claimed message
 *       can therefore start at once.
 *   <li>The poller long-polls for the free slots. The {@link Settler} sends outcomes and extensions in batches, and claims for the slots
 *       that they free in the same request. The timer makes no requests, so a slow server delays no deadline.
 *   <li>A claim in flight is never aborted: its messages would stay leased and then count as failed.
 * </ol>
 */
final class Session {
    private static final Duration POLL = Duration.ofSeconds(2); // also the time that an idle worker needs to stop
    private static final long TICK_MILLIS = 100;
    private static final int MAX_HUNG_HANDLERS = 32; // or the concurrency, if that is higher

    final Transport transport;
    final ObjectMapper mapper;
    final String queue;
    final Handler handler;
    final List<Class<? extends Throwable>> permanent;
    final Settler settler;
    /** The deliveries without an outcome. */
    final Set<Delivery> running = ConcurrentHashMap.newKeySet();

    private final ObjectNode claim;
    private final int concurrency;
    private final Semaphore freeSlots;
    private final ThreadLocal<Boolean> isHandlerThread = ThreadLocal.withInitial(() -> false);
    private final ExecutorService handlers = Executors.newCachedThreadPool(daemons("nixie-handler"));
    private final ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor(daemons("nixie-timer"));
    /** Counts the poller, and each message until its outcome is sent. */
    private final AtomicInteger unsettled = new AtomicInteger(1);
    private final AtomicInteger hung = new AtomicInteger();
    private final AtomicReference<NixieException> firstError = new AtomicReference<>();
    private final CountDownLatch stopping = new CountDownLatch(1);
    private final CountDownLatch stopped = new CountDownLatch(1);
    private boolean isStarted;
    private volatile boolean isPolling = true;
    private volatile long stoppedAt;
    private volatile Duration grace;

    Session(Worker.Builder settings, ObjectNode claim) {
        transport = settings.client.transport;
        mapper = settings.client.mapper;
        queue = settings.queue;
        handler = settings.handler;
        permanent = List.copyOf(settings.permanent);
        concurrency = settings.concurrency;
        grace = settings.grace;
        this.claim = claim;
        freeSlots = new Semaphore(concurrency);
        settler = new Settler(this);
    }

    static ThreadFactory daemons(String name) {
        AtomicInteger count = new AtomicInteger();
        return task -> {
            Thread thread = new Thread(task, name + "-" + count.incrementAndGet());
            thread.setDaemon(true);
            return thread;
        };
    }

    synchronized CompletableFuture<Void> start() {
        if (isStarted) {
            throw new IllegalStateException("a worker runs only once");
        }
        isStarted = true;
        CompletableFuture<Void> result = new CompletableFuture<>();
        timer.scheduleWithFixedDelay(() -> guard(this::tick), TICK_MILLIS, TICK_MILLIS, MILLISECONDS);
        daemons("nixie-poller").newThread(() -> {
            guard(this::poll);
            isPolling = false;
            settled(1);
        }).start();
        Thread thread = new Thread(() -> {
            guard(settler::run);
            running.forEach(Delivery::abandon); // only if the settler has crashed
            timer.shutdownNow();
            handlers.shutdown();
            stopped.countDown();
            if (firstError.get() == null) {
                result.complete(null);
            } else {
                result.completeExceptionally(firstError.get());
            }
        }, "nixie-settler");
        thread.setDaemon(false);
        thread.start();
        return result;
    }

    private interface Task {
        void run() throws InterruptedException;
    }

    private void guard(Task task) {
        try {
            task.run();
        } catch (NixieException e) {
            fail(e);
        } catch (InterruptedException | RuntimeException | Error e) { // such as an OutOfMemoryError
            fail(new NixieException(e.toString(), e));
        }
    }

    void fail(NixieException error) {
        boolean isFirst = firstError.compareAndSet(null, error);
        stop();
        if (isFirst) {
            NixieClient.LOG.log(ERROR, "the worker of " + queue + " is stopping: " + error.getMessage());
        }
    }

    /** Returns true if the worker has been started. */
    synchronized boolean stop() {
        if (!isStopping()) {
            stoppedAt = System.nanoTime();
            stopping.countDown();
            freeSlots.release(); // wakes the poller
        }
        return isStarted;
    }

    void close() {
        if (!stop() || isHandlerThread.get()) {
            return;
        }
        boolean isInterrupted = false;
        while (stopped.getCount() > 0) {
            try {
                stopped.await();
            } catch (InterruptedException e) {
                isInterrupted = true;
                grace = Duration.ZERO;
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    boolean isStopping() {
        return stopping.getCount() == 0;
    }

    /** Returns the rest of the grace period, which is negative after its end. */
    Duration remainingGrace() {
        return isStopping() ? grace.minusNanos(System.nanoTime() - stoppedAt) : Arguments.FOREVER;
    }

    ObjectNode claim(int count) {
        return claim.deepCopy().put("count", count);
    }

    private void poll() throws InterruptedException {
        Backoff backoff = new Backoff(transport);
        String path = Transport.queuePath(queue, "claim");
        while (!isStopping()) {
            freeSlots.acquire();
            int free = 1 + freeSlots.drainPermits();
            int slots = Math.min(free, NixieClient.MAX_BATCH);
            freeSlots.release(free - slots);
            if (isStopping()) {
                return;
            }
            try {
                ObjectNode request = claim(slots).put("wait_seconds", POLL.toSeconds());
                JsonNode reply = transport.attempt("POST", path, request, POLL.plus(transport.timeout));
                accept(Transport.array(reply, "messages", -1), slots);
                backoff.reset();
            } catch (UnavailableException | ApiException e) {
                if (e instanceof ApiException refusal && refusal.status() != 409) { // 409: such as another consumer's exclusive access
                    throw e;
                }
                freeSlots.release(slots);
                backoff.logRetry("claim", e);
                stopping.await(backoff.nextDelayMillis(e), MILLISECONDS);
            }
        }
    }

    /** Starts the messages, and frees the remaining slots. */
    void accept(JsonNode messages, int slots) {
        List<Delivery> deliveries = new ArrayList<>();
        messages.forEach(message -> deliveries.add(new Delivery(this, message)));
        unsettled.addAndGet(deliveries.size());
        running.addAll(deliveries);
        for (Delivery delivery : deliveries) {
            try {
                handlers.execute(() -> {
                    isHandlerThread.set(true);
                    delivery.run();
                });
            } catch (OutOfMemoryError e) {
                fail(new NixieException("cannot start a thread for a handler", e));
                delivery.abandon();
            }
        }
        freeSlots.release(slots - deliveries.size());
    }

    void settled(int count) {
        if (unsettled.addAndGet(-count) == 0) {
            settler.end();
        }
    }

    /** Counts the handlers that exceeded the time limit and have not returned. A thread cannot be killed, so only a restart frees it. */
    void addHung(int change) {
        int count = hung.addAndGet(change);
        if (count > Math.max(MAX_HUNG_HANDLERS, concurrency)) {
            fail(new NixieException(count + " handlers are hung; restart the process to free them", null));
        }
    }

    private void tick() {
        // The last poll would claim a released message again.
        boolean mayRelease = !isPolling || NANOSECONDS.toSeconds(System.nanoTime() - stoppedAt) > POLL.toSeconds();
        running.forEach(remainingGrace().isNegative() && mayRelease ? Delivery::abandon : Delivery::checkDeadlines);
    }
}
