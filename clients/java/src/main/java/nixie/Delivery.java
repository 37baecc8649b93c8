package nixie;

import static java.lang.System.Logger.Level.WARNING;
import static java.util.concurrent.TimeUnit.SECONDS;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.time.LocalDateTime;
import java.util.Arrays;
import java.util.concurrent.TimeoutException;

/** One message from its claim to its outcome. Times are those of {@link System#nanoTime}, so the worker's clock does not matter. */
final class Delivery {
    private static final long EXIT_CHECK_NANOS = SECONDS.toNanos(1);
    private static final long CANCEL_WAIT_NANOS = SECONDS.toNanos(2); // for an interrupted handler to return
    private static final long TIME_LIMIT_WAIT_SECONDS = 1; // ends that wait after the time limit, within the server's grace of 2 seconds

    final long id;
    final Duration lease;
    private final Session session;
    private final JsonNode claimed;
    private final long claimedAt = System.nanoTime();
    private volatile Throwable exception;
    private volatile Object result; // a middleware may call the handler in another thread

    // Guarded by this object, so that an interruption never reaches the thread's next message.
    private Thread thread; // while the handler runs
    private long limitSeconds; // 0 for none
    private long renewedAt = claimedAt;
    private long extendAt;
    private long exitCheckedAt = claimedAt;
    private ObjectNode fixedOutcome; // replaces the handler's own
    private long abandonAt; // applies with a fixed outcome
    private boolean mayExtend = true; // false while an extension is in flight, and once the server has refused one
    private boolean isStopAnnounced;
    private boolean isCancelled;
    private boolean isHung;
    private boolean hasStarted;
    private boolean hasOutcome;
    private boolean hasReturned;

    Delivery(Session session, JsonNode claimed) {
        this.session = session;
        this.claimed = claimed;
        id = claimed.path("id").asLong();
        lease = Duration.ofSeconds(Math.max(1, Duration.between(time("updated_at"), time("lease_expires_at")).toSeconds()));
        limitSeconds = claimed.path("max_attempt_seconds").asLong();
        extendAt = claimedAt + lease.toNanos() / 3;
    }

    /** Parses YYYY-MM-DD HH:MM:SS, several times faster than a DateTimeFormatter. */
    private LocalDateTime time(String name) {
        String text = claimed.path(name).asText();
        return LocalDateTime.of(Integer.parseInt(text, 0, 4, 10), Integer.parseInt(text, 5, 7, 10), Integer.parseInt(text, 8, 10, 10),
                Integer.parseInt(text, 11, 13, 10), Integer.parseInt(text, 14, 16, 10), Integer.parseInt(text, 17, 19, 10));
    }

    private ObjectNode action(String name) {
        return Json.object().put("id", id).put("lease", claimed.path("lease").asText()).put("action", name);
    }

    /** If the handler was never called, the delivery counts against no limit. */
    private ObjectNode release() {
        return hasStarted ? action("release") : action("release").put("unstarted", true);
    }

    /** Calls the handler in this thread. */
    void run() {
        try {
            session.isHandlerThread.set(true);
            if (begin()) {
                handle();
            }
        } catch (RuntimeException | Error e) {
            session.crash(e);
        } finally {
            noteReturn();
        }
    }

    /** If an error has left the message without an outcome, {@link #checkDeadlines} releases it. */
    synchronized void noteReturn() {
        thread = null;
        hasReturned = true;
    }

    private void handle() {
        ObjectNode outcome = action("release");
        try {
            ObjectNode success = action("succeed"); // so that a lack of memory afterwards is not taken for a failure
            Handler next = session.handler != null ? session.handler
                    : message -> result = Results.await(session.resultHandler.handle(message));
            session.middleware.handle(new Message(claimed, session.codec), next);
            if (!isCancelled()) { // an interrupted handler may have stopped early
                outcome = success;
                if (result != null) {
                    Results.add(this, success, session.codec, result);
                }
            }
        } catch (Throwable e) {
            Throwable cause = Failures.unwrap(e);
            if (cause instanceof PostponeException postponement) {
                outcome.put("delay_seconds", Arguments.roundUp(postponement.delay()));
            } else if (!isCancelled()) { // an exception that follows the interruption is not the message's fault
                boolean isPermanent = session.permanent.stream().anyMatch(type -> type.isInstance(e) || type.isInstance(cause));
                outcome = failure(Failures.describe(e), e).put("permanent", isPermanent);
            }
        } finally {
            end(outcome);
        }
    }

    private synchronized boolean begin() {
        if (session.isStopping() || isCancelled) {
            abandon();
            return false;
        }
        thread = Thread.currentThread();
        hasStarted = true;
        return true;
    }

    private synchronized boolean isCancelled() {
        return isCancelled;
    }

    private synchronized void end(ObjectNode outcome) {
        thread = null;
        if (isHung) {
            session.addHung(-1);
        }
        finish(outcome);
    }

    /** Returns the reason why the attempt failed, or null. */
    Throwable exception() {
        return exception;
    }

    @Override
    public String toString() {
        return "message " + id + " of " + session.queue;
    }

    /** For a handler that is still running. The exception gets its stack. */
    private ObjectNode failureAt(StackTraceElement[] stack, String errorClass, Exception reason) {
        reason.setStackTrace(stack);
        return failure(Failures.describe(errorClass, reason.getMessage(), stack), reason);
    }

    private ObjectNode failure(ObjectNode fields, Throwable thrown) {
        exception = thrown;
        String text = this + " failed: " + fields.get("error").asText().strip();
        try {
            NixieClient.LOG.log(WARNING, text, thrown);
        } catch (RuntimeException | Error e) {
            // An exception that cannot be printed must not change the outcome.
        }
        return action("fail").setAll(fields);
    }

    private void finish(ObjectNode outcome) {
        if (!hasOutcome) {
            session.settler.add(this, fixedOutcome != null ? fixedOutcome : outcome); // first, because it can fail
            hasOutcome = true;
        }
        session.running.remove(this);
    }

    private void cancel() {
        if (!isCancelled && thread != null) {
            thread.interrupt();
        }
        isCancelled = true;
    }

    /** Interrupts the handler, and fixes the outcome. That is sent when the handler returns, or at {@code abandonAt}. */
    private void cancelWith(ObjectNode outcome) {
        long now = System.nanoTime();
        long wait = CANCEL_WAIT_NANOS;
        if (limitSeconds > 0) {
            wait = Math.min(wait, SECONDS.toNanos(limitSeconds + TIME_LIMIT_WAIT_SECONDS) - (now - claimedAt));
        }
        fixedOutcome = outcome;
        abandonAt = now + wait;
        cancel();
    }

    /** Replaces {@link #checkDeadlines} after the grace period. */
    synchronized void checkAfterGrace() {
        if (thread == null) {
            abandon();
        } else if (fixedOutcome == null) {
            cancelWith(release());
        } else {
            checkDeadlines();
        }
    }

    /** Returns the message to the queue, or sends its fixed outcome, without waiting for its handler. */
    synchronized void abandon() {
        finish(release());
        cancel();
    }

    /** Also extends the lease at the start of a shutdown. If the process is then killed, the lease expires without a failure. */
    synchronized void checkDeadlines() {
        long now = System.nanoTime();
        boolean isStopping = session.isStopping();
        if (hasOutcome || hasReturned) {
            finish(release());
            return;
        }
        if (fixedOutcome == null && limitSeconds > 0 && now - claimedAt >= SECONDS.toNanos(limitSeconds)) {
            timeOut();
            return;
        }
        if (fixedOutcome != null && now - abandonAt >= 0) {
            if (!isHung && fixedOutcome.get("action").asText().equals("fail")) {
                isHung = true;
                session.addHung(1);
            }
            abandon();
            return;
        }
        if (now - renewedAt >= lease.toNanos()) {
            loseLease("no extension was confirmed in time");
        }
        if (isStopping && thread != null && fixedOutcome == null && now - exitCheckedAt >= EXIT_CHECK_NANOS) {
            exitCheckedAt = now;
            failIfExiting();
        }
        if (!hasOutcome && mayExtend && (now - extendAt >= 0 || isStopping && !isStopAnnounced)) {
            session.settler.add(this, action("extend").put("lease_seconds", lease.toSeconds()).put("stopping", isStopping));
            mayExtend = false;
            isStopAnnounced = isStopping;
        }
    }

    /** The stack is read before the interruption, so that the cause names the method that hung. */
    private void timeOut() {
        if (thread == null) {
            abandon();
            return;
        }
        String error = "the attempt exceeded the time limit of " + limitSeconds + " s";
        cancelWith(failureAt(thread.getStackTrace(), "attempt_timeout", new TimeoutException(error)));
    }

    /** System.exit never returns, and waits for the shutdown hook that waits for this handler. */
    private void failIfExiting() {
        StackTraceElement[] stack = thread.getStackTrace();
        if (Arrays.stream(stack).anyMatch(frame -> frame.getClassName().equals("java.lang.Shutdown"))) {
            finish(failureAt(stack, "exit", new IllegalStateException("the handler called System.exit")));
        }
    }

    synchronized void applyExtension(JsonNode result, long sentAt) {
        JsonNode error = result.path("error");
        mayExtend = error.isMissingNode() || error.path("status").asInt() >= 500;
        if (error.isMissingNode()) {
            limitSeconds = result.path("max_attempt_seconds").asLong();
            renewedAt = sentAt;
            extendAt = sentAt + lease.toNanos() / 3;
        } else if (mayExtend) {
            extendAt = sentAt + Math.min(SECONDS.toNanos(1), lease.toNanos() / 3);
        } else if (!hasOutcome) {
            loseLease(error.path("title").asText());
        }
    }

    private void loseLease(String reason) {
        if (!isCancelled) {
            cancel();
            NixieClient.LOG.log(WARNING, this + " has lost its lease: " + reason);
        }
    }
}
