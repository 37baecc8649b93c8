import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import nixie.*;

/** The Java library's side of the contract in ../../README.md. */
public final class Program {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static NixieClient client;
    private static Reporter reporter;
    private static Worker worker;

    @SuppressWarnings("serial")
    static class PaymentError extends RuntimeException {
        PaymentError(String text) {
            super(text);
        }
    }

    static synchronized void emit(ObjectNode line) throws IOException {
        System.out.write((JSON.writeValueAsString(line) + "\n").getBytes(UTF_8));
        System.out.flush();
    }

    static PaymentError charge(String text) {
        return new PaymentError(text);
    }

    static void hold(String name) {
        while (!new File(name).exists()) {
            Thread.interrupted();
            LockSupport.parkNanos(20_000_000);
        }
    }

    static void occupyCommonPool() {
        for (int i = 0; i < 64; i++) {
            ForkJoinPool.commonPool().execute(() -> hold("never"));
        }
    }

    static void handle(Message m) throws Exception {
        emit(JSON.createObjectNode().put("event", "start").put("id", m.id()).put("queue", m.queue()).put("attempt", m.attempt())
                .put("key", m.key().orElse(null)).putPOJO("headers", m.headers()).put("hex", HexFormat.of().formatHex(m.payload())));
        String[] words = new String(m.payload(), UTF_8).split(" ");
        switch (words[0]) {
            case "fail" -> throw charge("card declined");
            case "huge" -> throw charge("\u00e9".repeat(4_500_000));
            case "permanent" -> throw new PermanentException(charge("card declined"));
            case "postpone" -> {
                if (m.attempt() == 1) {
                    throw new PostponeException(seconds(JSON.readTree(words[1])));
                }
            }
            case "gate" -> hold(words[1]);
            case "occupy" -> occupyCommonPool();
            case "limits" -> {
                emit(JSON.createObjectNode().put("event", "limits").put("retry_count", m.retryCount()).put("max_retries", m.maxRetries()));
                throw charge("card declined");
            }
            case "block" -> // no thread can block the others
                new ProcessBuilder("sh", "-c", "kill -STOP $PPID; sleep " + words[1] + "; kill -CONT $PPID").start().waitFor();
            case "watch" -> {
                try {
                    Thread.sleep(Long.MAX_VALUE);
                } finally {
                    emit(JSON.createObjectNode().put("event", "cancelled").put("id", m.id()));
                }
            }
            case "rollback" -> {
                try {
                    Thread.sleep(Long.MAX_VALUE);
                } catch (InterruptedException e) {
                    emit(JSON.createObjectNode().put("event", "cancelled").put("id", m.id()));
                }
                Thread.sleep(seconds(JSON.readTree(words[1])).toMillis());
                emit(JSON.createObjectNode().put("event", "end").put("id", m.id()));
                if (words[2].equals("fail")) {
                    throw charge("card declined");
                }
            }
            case "java" -> misbehave(words[1], m);
            default -> Thread.sleep(0); // throws if an interruption has leaked from another message
        }
    }

    static class Throwing {
        public String getText() {
            throw new AssertionError("no JSON form");
        }
    }

    static Object handleWithResult(Message m) throws Exception {
        handle(m);
        String[] words = m.text().split(" ");
        return !words[0].equals("return") ? null : switch (words[1]) {
            case "json" -> JSON.readValue(words[2], Object.class);
            case "hex" -> HexFormat.of().parseHex(words[2]);
            case "size" -> "\u00e9".repeat(Integer.parseInt(words[2]) / 2) + "x".repeat(Integer.parseInt(words[2]) % 2);
            case "not-unicode" -> "\ud800";
            case "throwing" -> new Throwing();
            case "future" -> CompletableFuture.completedFuture(CompletableFuture.supplyAsync(() -> {
                if (words[2].equals("fail")) {
                    throw new PermanentException(charge("card declined"));
                }
                return words[2];
            }).minimalCompletionStage());
            default -> {
                List<Object> cycle = new ArrayList<>();
                cycle.add(cycle);
                yield cycle;
            }
        };
    }

    static void trace(Message m, Handler next) throws Exception {
        if (m.text().equals("reject")) {
            throw new PermanentException("rejected by the middleware");
        }
        boolean hasFailed = true;
        try {
            next.handle(m);
            hasFailed = false;
        } finally {
            emit(JSON.createObjectNode().put("event", "middleware").put("id", m.id()).put("failed", hasFailed));
        }
    }

    /** Takes all memory for a second, so that the worker's own threads meet the error too. */
    static void exhaustMemory() {
        Object[] chain = null;
        for (long end = Long.MAX_VALUE; System.nanoTime() < end; ) {
            try {
                chain = new Object[] {chain, new byte[end == Long.MAX_VALUE ? 65536 : 0]};
            } catch (OutOfMemoryError e) {
                end = Math.min(end, System.nanoTime() + 1_000_000_000L);
            }
        }
    }

    /** The failures that only Java has. */
    @SuppressWarnings("serial")
    static void misbehave(String kind, Message m) throws Exception {
        switch (kind) {
            case "error" -> throw new AssertionError("not an Exception");
            case "listed" -> throw new NumberFormatException("not a number");
            case "chain" -> throw new IllegalStateException("checkout failed", charge("card declined"));
            case "unprintable" -> throw new IllegalStateException() {
                @Override
                public String getMessage() {
                    throw new UnsupportedOperationException();
                }
            };
            case "joined" -> CompletableFuture.failedFuture(new PermanentException(charge("no such card"))).join();
            case "awaited" -> CompletableFuture.failedFuture(new PostponeException(Duration.ofHours(1))).get();
            case "rethrown" -> throw new IllegalStateException("try again", new PermanentException("no such order"));
            case "two-documents" -> Message.builder("{} {}").build().json(Object.class);
            case "interrupt" -> Thread.currentThread().interrupt();
            case "exit" -> System.exit(3);
            case "memory" -> exhaustMemory();
            case "selector" -> Thread.getAllStackTraces().keySet().stream().filter(thread -> thread.getName().endsWith("SelectorManager"))
                    .forEach(Thread::interrupt); // that ends it, as an Error does
            case "close" -> worker.close();
            default -> m.json(Object.class);
        }
    }

    static Duration seconds(JsonNode value) {
        return Duration.ofMillis((long) (value.asDouble() * 1000));
    }

    static void ifSet(JsonNode object, String name, Consumer<JsonNode> setter) {
        if (object.has(name)) {
            setter.accept(object.get(name));
        }
    }

    static Job job(JsonNode j) {
        Job.Builder job = Job.builder(j.has("hex") ? HexFormat.of().parseHex(j.get("hex").asText())
                : j.has("text") ? j.get("text").asText() : j.get("json"));
        j.path("headers").fieldNames().forEachRemaining(name -> job.header(name, j.get("headers").get(name)));
        ifSet(j, "uid", value -> job.uid(value.asText()));
        ifSet(j, "priority", value -> job.priority(value.asInt()));
        ifSet(j, "delay", value -> job.delay(seconds(value)));
        ifSet(j, "ttl", value -> job.ttl(seconds(value)));
        ifSet(j, "max_retries", value -> job.maxRetries(value.asInt()));
        return job.key(j.path("key").textValue()).idempotencyKey(j.path("idempotency_key").textValue()).build();
    }

    static List<Object> pair(EnqueueResult result) {
        return List.of(result.id(), result.duplicate());
    }

    static Object call(JsonNode r) throws Exception {
        String queue = r.path("queue").textValue();
        switch (r.get("call").asText()) {
            case "connect" -> {
                var builder = NixieClient.builder().server(r.path("server").textValue()).token(r.path("token").textValue());
                ifSet(r, "cacert", value -> builder.caCert(Path.of(value.asText())));
                ifSet(r, "timeout", value -> builder.timeout(seconds(value)));
                ifSet(r, "retry", value -> builder.retryFor(seconds(value)));
                client = builder.build();
            }
            case "enqueue" -> {
                return pair(client.enqueue(queue, job(r.get("job"))));
            }
            case "batch" -> {
                List<Job> jobs = new ArrayList<>();
                r.get("jobs").forEach(j -> jobs.add(job(j)));
                return client.enqueueBatch(queue, jobs).stream().map(Program::pair).toList();
            }
            case "cancel" -> {
                return client.cancel(queue, r.get("id").asLong());
            }
            case "state" -> {
                return client.state(r.get("id").asLong())
                        .map(state -> Arrays.asList(state.queue(), state.status(), state.retryCount(), state.lastError())).orElse(null);
            }
            case "outcome" -> {
                String uid = r.get("uid").asText();
                MessageOutcome o = r.has("wait") ? client.outcome(queue, uid, seconds(r.get("wait"))) : client.outcome(queue, uid);
                return JSON.createObjectNode().put("id", o.id()).put("state", o.state()).put("done", o.done()).put("result", o.result())
                        .put("result_omitted", o.resultOmitted()).put("error", o.error()).put("error_class", o.errorClass())
                        .put("error_detail", o.errorDetail());
            }
            case "look_up" -> {
                var lookup = client.lookUp(queue, r.get("uid").asText(), Duration.ZERO);
                return JSON.createObjectNode().put("state", lookup.outcome().state()).put("outbox_behind", lookup.outboxBehind());
            }
            case "cancel_uid" -> {
                return client.cancelByUid(queue, r.get("uid").asText());
            }
            case "work_together" -> {
                List<Worker> workers = new ArrayList<>();
                for (JsonNode name : r.get("queues")) {
                    worker = Worker.builder(client, name.asText(), Program::handle).concurrency(2).lease(Duration.ofHours(1)).build();
                    workers.add(worker);
                }
                CompletableFuture<Void> signal = new CompletableFuture<>();
                Runtime.getRuntime().addShutdownHook(new Thread(() -> signal.complete(null)));
                workers.forEach(Worker::start);
                signal.join();
                workers.forEach(Worker::stop);
                if (workers.stream().anyMatch(Worker::isRunning)) {
                    throw new IllegalStateException("a stopped worker is running");
                }
                workers.forEach(Worker::close);
            }
            case "report" -> {
                reporter = reporter != null ? reporter : Reporter.builder(client).maxWait(seconds(r.get("wait"))).build();
                reporter.report(queue, r.get("message_id").asText(), charge("card declined"));
            }
            case "handle" -> handle(Message.builder(r.get("text").asText()).build());
            default -> {
                var builder = r.path("results").asBoolean() ? Worker.builderWithResults(client, queue, Program::handleWithResult)
                        : Worker.builder(client, queue, Program::handle);
                builder.permanent(NumberFormatException.class).name(r.path("name").textValue()).version(r.path("version").textValue());
                ifSet(r, "concurrency", value -> builder.concurrency(value.asInt()));
                ifSet(r, "lease", value -> builder.lease(seconds(value)));
                ifSet(r, "grace", value -> builder.grace(seconds(value)));
                ifSet(r, "middleware", value -> builder.middleware(Program::trace));
                worker = builder.build();
                worker.run();
            }
        }
        return null;
    }

    public static void main(String[] args) throws IOException {
        CompletableFuture<Void> answered = new CompletableFuture<>(); // lets the last answer precede the JVM's end
        Runtime.getRuntime().addShutdownHook(new Thread(answered::join));
        try (var input = new BufferedReader(new InputStreamReader(System.in, UTF_8))) {
            for (String line; worker == null && (line = input.readLine()) != null; ) {
                ObjectNode answer = JSON.createObjectNode();
                try {
                    answer.putPOJO("result", call(JSON.readTree(line)));
                } catch (ApiException e) {
                    String kind = e instanceof MessageNotFoundException ? "not_found" : "refused";
                    answer.put("error", e.getMessage()).put("kind", kind).put("status", e.status());
                } catch (Exception e) {
                    answer.put("error", e.getMessage()).put("kind", e instanceof UnavailableException ? "unavailable" : "other");
                }
                emit(answer);
            }
        } finally {
            answered.complete(null);
        }
    }
}
