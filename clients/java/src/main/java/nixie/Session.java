package nixie;

import static java.lang.System.Logger.Level.ERROR;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;

/**
 * The threads and shared state of one worker.
 *
 * <ol>
 *   <li>Each slot is free, reserved for a claim in flight, or holds one message from its claim until its outcome is sent. A claimed message
 *       can therefore start at once.
 *   <li>The poller long-polls for the free slots. The {@link Settler} sends outcomes and extensions in batches, and claims for the slots
 *       that they free in the same request. The supervisor makes no requests, so a slow server delays no deadline.
 *   <li>A claim whose reply is lost keeps its slots until a reclaim has fetched its messages. A claim in flight is never aborted.
 *   <li>Any allocation can fail. An unexpected error in any thread stops the worker, and the supervisor then waits only for running
 *       handlers without a limit. The steps that lead to the end allocate nothing, or are repeated.
 * </ol>
 */
final class Session {
    static final long TICK_MILLIS = 100;
    private static final Duration POLL = Duration.ofSeconds(2); // also the time that an idle worker may need to stop
    /** Applies if the server has accepted the presence connection, because it can then end a poll on request. */
    private static final Duration LONG_POLL = Duration.ofSeconds(10);
    private static final int RECLAIM_TIMEOUTS_MAX = 4; // the longest timeout of a reclaim, as a multiple of the client's
    private static final Duration LAST_RECLAIM_TIMEOUT = Duration.ofSeconds(3); // in a shutdown
    private static final long END_POLL_MILLIS = 200;
    private static final int MAX_STALLED_TICKS = 100;
    private static final int MAX_HUNG_HANDLERS = 32; // or the concurrency, if that is higher

    static {
        LockSupport.unpark(null); // resolves the class for pause, because a class loader allocates
    }

    final Transport transport;
    final Codec codec;
    final String queue;
    // One of these two is null.
    final Handler handler;
    final ResultHandler resultHandler;
    final Middleware middleware;
    final List<Class<? extends Throwable>> permanent;
    final Settler settler;
    /** The deliveries without an outcome. */
    final Set<Delivery> running = ConcurrentHashMap.newKeySet();
    final ThreadLocal<Boolean> isHandlerThread = ThreadLocal.withInitial(() -> false);

    private final ObjectNode claim;
    private final int concurrency;
    private final Semaphore freeSlots;
    private final Presence presence;
    private final ExecutorService handlers = Executors.newCachedThreadPool(daemons("nixie-handler"));
    private final AtomicInteger reclaimers = new AtomicInteger();
    private final AtomicInteger hung = new AtomicInteger();
    private final NixieException unknownError = new NixieException("the worker failed, probably for lack of memory", null);
    private final CountDownLatch stopping = new CountDownLatch(1);
    private final CountDownLatch stopped = new CountDownLatch(1);
    private boolean isStarted;
    private Throwable firstError;
    private boolean isEndingPoll;
    private volatile boolean hasCrashed;
    private volatile boolean isPollLong;
    private volatile boolean isPolling = true;
    private volatile long stoppedAt;
    private volatile Duration grace;

    Session(Worker.Builder settings, ObjectNode claim) {
        transport = settings.client.transport;
        presence = new Presence(transport);
        codec = settings.client.codec;
        queue = settings.queue;
        handler = settings.handler;
        resultHandler = settings.resultHandler;
        middleware = settings.middleware;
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

    /** Sleeps without allocating, and ignores an interruption. */
    static void pause(long millis) {
        Thread.interrupted();
        LockSupport.parkNanos(millis * 1_000_000);
    }

    synchronized CompletableFuture<Void> start() {
        if (isStarted) {
            throw new IllegalStateException("a worker runs only once");
        }
        CompletableFuture<Void> result = new CompletableFuture<>();
        Thread poller = daemons("nixie-poller").newThread(this::runPoller);
        Thread sender = daemons("nixie-settler").newThread(settler::run);
        Thread supervisor = new Thread(() -> {
            supervise(poller, sender);
            end(result);
        }, "nixie-supervisor");
        supervisor.setDaemon(false);
        supervisor.start();
        isStarted = true;
        return result;
    }

    /** Returns when the settler has ended or, after an unexpected error, when the worker makes no more progress. */
    private void supervise(Thread poller, Thread sender) {
        try {
            sender.start();
            poller.start();
        } catch (Error e) {
            isPolling = false;
            crash(e);
        }
        int stalledTicks = 0;
        while (sender.isAlive() && stalledTicks < MAX_STALLED_TICKS) {
            try {
                sender.join(TICK_MILLIS);
                tick();
                stalledTicks = hasCrashed && running.isEmpty() ? stalledTicks + 1 : 0;
            } catch (InterruptedException | RuntimeException | Error e) {
                crash(e);
                stalledTicks++;
            }
        }
    }

    private void end(CompletableFuture<Void> result) {
        try {
            running.forEach(Delivery::abandon); // only after an unexpected error
            handlers.shutdown();
            presence.end();
        } catch (RuntimeException | Error e) {
            crash(e);
        }
        NixieException error = describeError();
        stopped.countDown();
        while (true) { // a call that fails may have set the result without waking those that wait for it
            try {
                if (error == null) {
                    result.complete(null);
                } else {
                    result.completeExceptionally(error);
                }
                return;
            } catch (OutOfMemoryError e) {
                pause(TICK_MILLIS);
            }
        }
    }

    /** Returns null after an orderly shutdown. */
    private synchronized NixieException describeError() {
        try {
            boolean isUnexpected = firstError != null && !(firstError instanceof NixieException);
            return isUnexpected ? new NixieException(firstError.toString(), firstError) : (NixieException) firstError;
        } catch (RuntimeException | Error e) {
            return unknownError;
        }
    }

    /** Stops the worker after an unexpected error. It never throws. */
    void crash(Throwable error) {
        hasCrashed = true;
        fail(error);
    }

    /** Stops the worker. It never throws. */
    void fail(Throwable error) {
        synchronized (this) {
            if (firstError != null) {
                return;
            }
            firstError = error;
        }
        try {
            stop();
            NixieClient.LOG.log(ERROR, "the worker of " + queue + " is stopping: " + describeError().getMessage(), hasCrashed ? error : null);
        } catch (RuntimeException | Error e) {
            // The future of start still has the error.
        }
    }

    synchronized boolean isRunning() {
        return isStarted && !isStopping();
    }

    /** Returns true once no delivery can add an item to the settler. */
    boolean isDrained() {
        return !isPolling && reclaimers.get() == 0 && running.isEmpty();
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

    private void runPoller() {
        try {
            presence.start();
            poll();
        } catch (NixieException e) {
            fail(e);
        } catch (InterruptedException | RuntimeException | Error e) {
            crash(e);
        } finally {
            isPolling = false;
        }
    }

    /** Repeats the request, because it may overtake the poll. */
    private void endPoll() {
        while (isPolling) {
            try {
                transport.attempt("DELETE", Transport.queuePath(queue, "polls"), Map.of(), null, null, transport.timeout);
            } catch (InterruptedException | NixieException e) {
                // The poll also ends by itself.
            }
            pause(END_POLL_MILLIS);
        }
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
            String claimId = Identity.randomId();
            try {
                isPollLong = presence.isOpen();
                Duration wait = isPollLong ? LONG_POLL : POLL;
                long seconds = transport.hasAnswered() ? wait.toSeconds() : 0; // confirms the address at once
                JsonNode reply = transport.attempt("POST", path, Map.of("Nixie-Claim", claimId), claim(slots).put("wait_seconds", seconds),
                        "messages", transport.timeout.plusSeconds(seconds));
                accept(Transport.array(reply, "messages", -1), slots);
                backoff.reset();
            } catch (UnavailableException | ApiException e) {
                if (e instanceof ApiException refusal && refusal.status() != 409) { // 409: such as another consumer's exclusive access
                    throw e;
                }
                backoff.logRetry("claim", e);
                stopping.await(backoff.nextDelayMillis(e), MILLISECONDS);
                accept(reclaim(claimId), slots);
            }
        }
    }

    /**
     * Returns the messages of a claim whose reply was lost. In a shutdown, it tries each node once. The reply may be too large for the
     * timeout on a slow link, so each timeout extends the next.
     */
    private JsonNode reclaim(String claimId) throws InterruptedException {
        String path = Transport.queuePath(queue, "settle");
        JsonNode body = Json.object().set("items", Json.API.createArrayNode());
        Backoff backoff = new Backoff(transport);
        int lastTries = transport.nodes.size();
        int timeouts = 1;
        while (lastTries > 0) {
            Duration timeout = transport.timeout.multipliedBy(timeouts);
            if (isStopping()) {
                timeout = Collections.min(List.of(timeout, LAST_RECLAIM_TIMEOUT));
                lastTries--;
            }
            long sentAt = System.nanoTime();
            try {
                JsonNode reply = transport.attempt("POST", path, Map.of("Nixie-Reclaim", claimId), body, "results", timeout);
                return reply.path("messages");
            } catch (UnavailableException e) {
                if (Duration.ofNanos(System.nanoTime() - sentAt).compareTo(timeout) >= 0) {
                    timeouts = Math.min(timeouts + 1, RECLAIM_TIMEOUTS_MAX);
                }
                backoff.logRetry("reclaim", e);
                stopping.await(backoff.nextDelayMillis(e), MILLISECONDS);
            } catch (NixieException e) { // the queue was deleted, or the next claim meets the same error
                break;
            }
        }
        return Json.API.missingNode();
    }

    /** Reclaims for the settler, which must go on extending leases. Only the settler's thread may call it. */
    void startReclaimer(String claimId, int slots) {
        daemons("nixie-reclaimer").newThread(() -> {
            try {
                accept(reclaim(claimId), slots);
            } catch (InterruptedException | RuntimeException | Error e) {
                crash(e);
            } finally {
                reclaimers.decrementAndGet();
            }
        }).start();
        reclaimers.incrementAndGet(); // last, because the start can fail
    }

    /** Starts the messages, and frees the remaining slots. */
    void accept(JsonNode messages, int slots) {
        List<Delivery> deliveries = new ArrayList<>();
        messages.forEach(message -> deliveries.add(new Delivery(this, message)));
        for (Delivery delivery : deliveries) {
            try {
                running.add(delivery);
                handlers.execute(delivery::run);
            } catch (RuntimeException | Error e) { // such as too many threads
                delivery.noteReturn();
                crash(e);
            }
        }
        freeSlots.release(slots - deliveries.size());
    }

    /** Counts the handlers that exceeded the time limit and have not returned. A thread cannot be killed, so only a restart frees it. */
    void addHung(int change) {
        int count = hung.addAndGet(change);
        if (count > Math.max(MAX_HUNG_HANDLERS, concurrency)) {
            fail(new NixieException(count + " handlers are hung; restart the process to free them", null));
        }
    }

    private void tick() {
        if (isStopping() && isPolling && isPollLong && !isEndingPoll) {
            isEndingPoll = true;
            daemons("nixie-stopper").newThread(this::endPoll).start();
        }
        // The last poll would claim a released message again.
        boolean mayRelease = !isPolling || NANOSECONDS.toSeconds(System.nanoTime() - stoppedAt) > POLL.toSeconds();
        running.forEach(remainingGrace().isNegative() && mayRelease ? Delivery::checkAfterGrace : Delivery::checkDeadlines);
    }
}
