package nixie;

import static java.lang.System.Logger.Level.WARNING;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

/** The result that a success can carry. Whatever goes wrong with a result, the success is still reported. */
final class Results {
    private static final int MAX_BYTES = 64 * 1024;

    private Results() {}

    /** Returns the value of a future, whose work is part of the attempt, and any other value unchanged. */
    static Object await(Object value) throws ExecutionException, InterruptedException {
        if (value instanceof CompletionStage<?> stage) {
            return await(stage.toCompletableFuture().get());
        }
        return value instanceof Future<?> future ? await(future.get()) : value;
    }

    /** Adds a handler's return value to its success. It throws nothing. */
    static void add(Delivery delivery, ObjectNode success, Codec codec, Object value) {
        try {
            // Unlike the methods of String, an encoder and a decoder refuse what is not Unicode.
            ByteBuffer bytes = value instanceof String text ? UTF_8.newEncoder().encode(CharBuffer.wrap(text))
                    : ByteBuffer.wrap(Json.encodePayload(codec, value));
            if (bytes.remaining() <= MAX_BYTES) {
                success.put("result", UTF_8.newDecoder().decode(bytes).toString());
            } else {
                success.put("result_omitted", "too_large");
                warn(delivery, "it is larger than 64 KiB", null);
            }
        } catch (Exception | Error e) { // such as a StackOverflowError for a cycle
            warn(delivery, "it cannot be encoded", e);
        }
    }

    static boolean hasResult(ObjectNode action) {
        return action.has("result") || action.has("result_omitted");
    }

    /**
     * After a 413, the success says that its result was too large. After another refusal, it has neither member.
     *
     * @return false if the action had none
     */
    static boolean drop(Delivery delivery, ObjectNode action, ApiException refusal) {
        boolean wasOmitted = action.remove("result_omitted") != null;
        if (action.remove("result") == null) {
            return wasOmitted;
        }
        if (refusal.status() == 413) {
            action.put("result_omitted", "too_large");
        }
        warn(delivery, refusal.getMessage(), null);
        return true;
    }

    private static void warn(Delivery delivery, String reason, Throwable thrown) {
        try {
            NixieClient.LOG.log(WARNING, delivery + ": the result is not stored: " + reason, thrown);
        } catch (RuntimeException | Error e) {
            // An exception that cannot be printed must not change the outcome.
        }
    }
}
