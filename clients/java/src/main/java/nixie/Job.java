package nixie;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;

/** A message to enqueue. A {@code String} or {@code byte[]} payload is sent unchanged, and any other object as JSON. */
public final class Job {
    private final Object payload;
    private final Map<String, Object> headers;
    private final ObjectNode fields;

    private Job(Builder builder) {
        payload = builder.payload;
        headers = new LinkedHashMap<>(builder.headers);
        fields = builder.fields.deepCopy();
    }

    /** Returns a job with the queue's defaults. */
    public static Job of(Object payload) {
        return builder(payload).build();
    }

    public static Builder builder(Object payload) {
        return new Builder(payload);
    }

    boolean hasIdempotencyKey() {
        return fields.hasNonNull("idempotency_key");
    }

    ObjectNode encode(ObjectMapper mapper, Codec codec) {
        ObjectNode item = fields.deepCopy();
        if (!headers.isEmpty()) {
            item.set("headers", mapper.valueToTree(headers));
        }
        return payload instanceof String text ? item.put("payload", text) : item.put("payload_base64", Json.encodePayload(codec, payload));
    }

    /** Durations are rounded up to seconds. The server validates the ranges. */
    public static final class Builder {
        private final Object payload;
        private final Map<String, Object> headers = new LinkedHashMap<>();
        private final ObjectNode fields = Json.object();

        private Builder(Object payload) {
            if (payload instanceof Builder || payload instanceof Job) {
                throw new IllegalArgumentException("a job or its builder is not a payload; pass the result of build() as the job");
            }
            this.payload = Objects.requireNonNull(payload, "the payload is null");
        }

        /** Orders messages if the queue's policy has an order. */
        public Builder key(String key) {
            fields.put("key", key);
            return this;
        }

        /** Ignores Nixie's own headers, so a handler can pass on those of its message. */
        public Builder header(String name, Object value) {
            if (!isReserved(Objects.requireNonNull(name, "the header name is null"))) {
                headers.put(name, value);
            }
            return this;
        }

        /** Such a header tells Nixie about one message, and would misidentify another. */
        private static boolean isReserved(String name) {
            return (name.startsWith("nixie-") || name.startsWith("x-nixie-")) && !name.equals("nixie-due");
        }

        /** 0 to 9, highest first. */
        public Builder priority(int priority) {
            fields.put("priority", priority);
            return this;
        }

        public Builder delay(Duration delay) {
            fields.put("delay_seconds", Arguments.roundUp(Arguments.notNegative("delay", delay)));
            return this;
        }

        public Builder ttl(Duration ttl) {
            fields.put("ttl_seconds", Arguments.roundUp(Arguments.positive("ttl", ttl)));
            return this;
        }

        /** Counts all attempts, including the first. */
        public Builder maxRetries(int maxRetries) {
            fields.put("max_retries", maxRetries);
            return this;
        }

        /** Deduplicates separate calls. The default is a random key, which deduplicates the retries of one call. */
        public Builder idempotencyKey(String key) {
            fields.put("idempotency_key", key);
            return this;
        }

        /**
         * An address of 1 to 128 bytes for {@link NixieClient#outcome} and {@link NixieClient#cancelByUid}. It names the queue's newest
         * message that has it, and does not deduplicate.
         */
        public Builder uid(String uid) {
            headers.put(Uids.HEADER, Uids.check(uid));
            return this;
        }

        public Job build() {
            return new Job(this);
        }
    }
}
