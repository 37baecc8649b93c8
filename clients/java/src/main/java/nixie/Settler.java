package nixie;

import static java.lang.System.Logger.Level.WARNING;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** Sends a worker's outcomes and extensions in order, one batch at a time. */
final class Settler {
    private static final long LINGER_NANOS = MILLISECONDS.toNanos(1); // lets short jobs that were claimed together be settled together
    private static final int MAX_BATCH_CHARS = 1 << 20;
    private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(5); // of a request after the grace period
    private static final int MAX_CRASHES = 20; // for one batch

    private static final class Item {
        final Delivery delivery;
        final ObjectNode action;
        /** True for an outcome, until a lost claim takes over its slot. */
        boolean holdsSlot;

        Item(Delivery delivery, ObjectNode action) {
            this.delivery = delivery;
            this.action = action;
            holdsSlot = !isExtension();
        }

        boolean isExtension() {
            return action.get("action").asText().equals("extend");
        }

        int size() {
            return action.path("error").asText().length() + action.path("detail").asText().length()
                    + action.path("result").asText().length();
        }
    }

    private final Session session;
    private final String path;
    private final Backoff backoff;
    private final BlockingQueue<Item> items = new LinkedBlockingQueue<>();
    private final List<Item> pending = new ArrayList<>();
    private final FailureLog failureLog = new FailureLog();
    private long sentAt;

    Settler(Session session) {
        this.session = session;
        path = Transport.queuePath(session.queue, "settle");
        backoff = new Backoff(session.transport);
    }

    void add(Delivery delivery, ObjectNode action) {
        items.add(new Item(delivery, action));
    }

    /** Returns when the shutdown is complete. It repeats a batch after an unexpected error, because memory may be short only briefly. */
    void run() {
        int crashes = 0;
        while (crashes < MAX_CRASHES && !(session.isDrained() && items.isEmpty() && pending.isEmpty())) {
            try {
                if (pending.isEmpty()) {
                    collect(items.poll(Session.TICK_MILLIS, MILLISECONDS));
                }
                if (!pending.isEmpty()) {
                    settle(pending);
                }
                pending.clear();
                crashes = 0;
            } catch (InterruptedException | RuntimeException | Error e) {
                session.crash(e);
                crashes++;
                Session.pause(Session.TICK_MILLIS);
            }
        }
        failureLog.close();
    }

    private void collect(Item first) throws InterruptedException {
        long deadline = System.nanoTime() + LINGER_NANOS;
        int size = 0;
        Item next = first;
        while (next != null) {
            pending.add(next);
            size += next.size();
            if (pending.size() == NixieClient.MAX_BATCH || size >= MAX_BATCH_CHARS) {
                break;
            }
            next = items.poll(session.running.isEmpty() ? 0 : deadline - System.nanoTime(), NANOSECONDS);
        }
    }

    private static int countSlots(List<Item> batch) {
        int slots = 0;
        for (Item item : batch) {
            slots += item.holdsSlot ? 1 : 0;
        }
        return slots;
    }

    /** Returns true if any item had a result. */
    private static boolean dropResults(List<Item> batch, ApiException refusal) {
        boolean found = false;
        for (Item item : batch) {
            found |= Results.drop(item.delivery, item.action, refusal);
        }
        return found;
    }

    private void settle(List<Item> batch) throws InterruptedException {
        JsonNode messages = Json.API.missingNode(); // a refused claim is left to the poller, which meets the same error
        try {
            JsonNode reply = send(batch);
            JsonNode results = Transport.array(reply, "results", batch.size());
            for (int i = 0; i < batch.size(); i++) {
                apply(batch.get(i), results.get(i));
            }
            messages = reply.path("messages");
        } catch (NixieException e) {
            int status = e instanceof ApiException refusal ? refusal.status() : 0;
            boolean isRefusedByProxy = e instanceof ApiException refusal && !refusal.isFromNixie;
            if ((status == 413 || isRefusedByProxy) && batch.size() > 1) {
                settle(batch.subList(0, batch.size() / 2));
                settle(batch.subList(batch.size() / 2, batch.size()));
                return;
            }
            if (e instanceof ApiException refusal && (isRefusedByProxy || status == 413) && dropResults(batch, refusal)) {
                settle(batch);
                return;
            }
            Item first = batch.get(0);
            if (isRefusedByProxy && Refusals.canShorten(first.action)) {
                NixieClient.LOG.log(WARNING, first.delivery + ": a proxy refused the failure, so it is sent with less text: " + e.getMessage());
                Refusals.shorten(first.action);
                settle(batch);
                return;
            }
            if (status != 413 && status != 404) { // 404: the queue was deleted
                session.fail(e);
            }
            JsonNode result = Json.object().set("error", Json.object().put("title", e.getMessage()));
            batch.forEach(item -> apply(item, result));
        }
        session.accept(messages, countSlots(batch));
    }

    private void apply(Item item, JsonNode result) {
        if (item.isExtension()) {
            item.delivery.applyExtension(result, sentAt);
        } else if (!repeatWithoutResult(item, result.path("error"))) {
            logResult(item.delivery, result);
        }
    }

    /** Returns true if the item's error is about its result, and the success will be sent again. */
    private boolean repeatWithoutResult(Item item, JsonNode error) {
        if (error.isMissingNode()) {
            return false;
        }
        ApiException refusal = Transport.refusal(error.path("status").asInt(), error);
        if (refusal.status() != 413 || !Results.drop(item.delivery, item.action, refusal)) {
            return false;
        }
        Item repeated = new Item(item.delivery, item.action);
        repeated.holdsSlot = false; // the first request has already claimed for the slot
        items.add(repeated);
        return true;
    }

    private void logResult(Delivery delivery, JsonNode result) {
        String status = result.path("status").asText();
        String reason = result.path("error").path("title").asText();
        if (status.equals("dead") || status.equals("discarded")) {
            failureLog.add(delivery + " failed for the last time, and is " + status, delivery.exception());
        } else if (result.has("error") && delivery.exception() != null) { // it may have been final
            failureLog.add(delivery + " failed, and that outcome was not confirmed: " + reason, delivery.exception());
        } else if (result.has("error")) {
            NixieClient.LOG.log(WARNING, "the outcome of message " + delivery.id + " was not confirmed: " + reason);
        }
    }

    /**
     * Retries without a limit while the worker runs. In a shutdown, it gives up after {@code retryFor} or the grace period.
     *
     * @throws ApiException if Nixie refuses the request, or a proxy refuses its body
     */
    private JsonNode send(List<Item> batch) throws InterruptedException {
        ArrayNode actions = Json.API.createArrayNode();
        batch.forEach(item -> actions.add(item.action));
        int refusals = 0;
        while (true) {
            ObjectNode request = Json.object().set("items", actions);
            Duration timeout = timeout(batch.get(0).delivery.lease);
            int freedSlots = countSlots(batch);
            String claimId = null;
            if (freedSlots > 0 && !session.isStopping() && timeout.equals(session.transport.timeout)) { // an early timeout would abort it
                request.set("claim", session.claim(freedSlots));
                claimId = Identity.randomId();
            }
            try {
                sentAt = System.nanoTime();
                Map<String, String> headers = claimId == null ? Map.of() : Map.of("Nixie-Claim", claimId);
                JsonNode reply = session.transport.attempt("POST", path, headers, request, "results", timeout);
                backoff.reset();
                return reply;
            } catch (UnavailableException e) {
                if (claimId != null) {
                    batch.forEach(item -> item.holdsSlot = false);
                    session.startReclaimer(claimId, freedSlots);
                }
                ObjectNode first = batch.get(0).action;
                if (Refusals.isProxyRefusal(e) && (batch.size() > 1 || Refusals.canShorten(first) || Results.hasResult(first))) {
                    if (++refusals > Refusals.CHECK_ROUNDS) {
                        throw (ApiException) e.getCause();
                    }
                    if (Refusals.answersEmptyRequests(session.transport, path, refusals, timeout)) {
                        continue;
                    }
                }
                refusals = 0;
                backoff.logRetry("settle", e);
                long delay = backoff.nextDelayMillis(e);
                boolean isLate = backoff.isExhausted() || session.remainingGrace().isNegative() && backoff.rounds() > 0;
                if (isLate && session.isStopping() && session.running.isEmpty()) {
                    throw e;
                }
                Thread.sleep(delay);
            }
        }
    }

    /** Leaves time for another node within the lease. If all nodes are slow, it grows with each round. */
    private Duration timeout(Duration lease) {
        Duration withinLease = Duration.ofMillis(Math.max(1000, lease.toMillis() / 3) * (1 + backoff.rounds()));
        Duration withinGrace = Collections.max(List.of(RELEASE_TIMEOUT, session.remainingGrace()));
        return Collections.min(List.of(session.transport.timeout, withinLease, withinGrace));
    }
}
