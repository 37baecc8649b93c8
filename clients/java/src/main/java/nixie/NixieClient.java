package nixie;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;

/**
 * A connection to a server or cluster. It is thread-safe, and its idle connections do not keep the JVM alive.
 *
 * <p>Requests are retried without creating duplicates. They throw an {@link ApiException} or an {@link UnavailableException}.
 */
public final class NixieClient {
    static final int MAX_BATCH = 1000;
    static final System.Logger LOG = System.getLogger("nixie");

    final Transport transport;
    final Codec codec;
    private final ObjectMapper mapper;

    private NixieClient(Builder builder) {
        transport = new Transport(builder.server, builder.token, builder.caCert, builder.timeout, builder.retryFor);
        mapper = builder.mapper;
        codec = builder.codec != null ? builder.codec : new Json.MapperCodec(mapper);
    }

    /** Returns a client with the settings of the environment. It does not connect yet. */
    public static NixieClient create() {
        return builder().build();
    }

    public static Builder builder() {
        return new Builder();
    }

    /** Stores a message with the queue's defaults. See {@link Job} for the payload. */
    public EnqueueResult enqueue(String queue, Object payload) {
        return enqueue(queue, Job.of(payload));
    }

    /**
     * Stores a message durably. After an {@link UnavailableException} it may have been stored, so give the job an idempotency key if you
     * will repeat the call.
     */
    public EnqueueResult enqueue(String queue, Job job) {
        return enqueueBatch(queue, List.of(Objects.requireNonNull(job, "the job is null"))).get(0);
    }

    /** Stores up to 1000 messages atomically. The results are in the order of the jobs. */
    public List<EnqueueResult> enqueueBatch(String queue, List<Job> jobs) {
        String path = Transport.queuePath(queue, "messages");
        if (jobs.size() > MAX_BATCH) {
            throw new IllegalArgumentException("a batch has at most " + MAX_BATCH + " messages");
        }
        if (jobs.isEmpty()) {
            return List.of();
        }
        ArrayNode items = Json.API.createArrayNode();
        for (Job job : jobs) {
            ObjectNode item = job.encode(mapper, codec);
            items.add(job.hasIdempotencyKey() ? item : item.put("idempotency_key", transport.retryKey()));
        }
        JsonNode reply = transport.request("POST", path, () -> items, "ids");
        List<Long> ids = new ArrayList<>();
        Transport.array(reply, "ids", jobs.size()).forEach(id -> ids.add(id.asLong()));
        return markDuplicates(jobs, ids, reply.path("duplicates").asInt());
    }

    /** The reply only counts its duplicates. IDs increase, so the new messages have the highest ones. */
    private static List<EnqueueResult> markDuplicates(List<Job> jobs, List<Long> ids, int duplicates) {
        Set<Long> stored = new HashSet<>(ids.stream().distinct().sorted(Comparator.reverseOrder()).limit(ids.size() - duplicates).toList());
        List<EnqueueResult> results = new ArrayList<>();
        for (Job job : jobs) {
            long id = ids.get(results.size());
            // A duplicate of an automatic key is a retry of this same call.
            results.add(new EnqueueResult(id, !stored.remove(id) && job.hasIdempotencyKey()));
        }
        return List.copyOf(results);
    }

    /** Cancels a pending message. Returns false if it is being processed, has finished or is not in the queue. */
    public boolean cancel(String queue, long id) {
        try {
            transport.request("DELETE", Transport.queuePath(queue, "messages/" + id), () -> null, "queue");
            return true;
        } catch (ApiException e) {
            if (!e.isFromNixie || e.status() != 404 && e.status() != 409) {
                throw e;
            }
            return e.getMessage().contains("is discarded"); // as in a retry after a lost reply
        }
    }

    /** The result is empty if no queue has the message, for example after its retention. The token needs the role {@code read}. */
    public Optional<MessageState> state(long id) {
        JsonNode found;
        try {
            found = transport.request("GET", "/messages/" + id, () -> null, "queue");
        } catch (ApiException e) {
            if (!e.isFromNixie || e.status() != 404) {
                throw e;
            }
            return Optional.empty();
        }
        String status = found.path("status").asText();
        boolean isInDeadLetterQueue = found.has("death") && (status.equals("pending") || status.equals("processing"));
        return Optional.of(new MessageState(found.path("queue").asText(), isInDeadLetterQueue ? "dead" : status,
                found.path("retry_count").asInt(), found.path("last_error").textValue()));
    }

    /** Like {@link #outcome(String, String, Duration)}, without a wait. */
    public MessageOutcome outcome(String queue, String uid) {
        return outcome(queue, uid, Duration.ZERO);
    }

    /**
     * Returns the state of the message with the uid as soon as it is done, or else at the end of the wait, which is rounded up to seconds.
     * The token needs the role {@code track} or {@code read}.
     *
     * @throws MessageNotFoundException if the uid is unknown
     */
    public MessageOutcome outcome(String queue, String uid, Duration wait) {
        return lookUp(queue, uid, wait).outcome();
    }

    /** Like {@link #outcome(String, String, Duration)}, and also says whether an outbox may hold a newer message with the uid. */
    public Lookup lookUp(String queue, String uid, Duration wait) {
        return Uids.lookUp(transport, queue, uid, wait);
    }

    /**
     * Cancels the pending message with the uid. Returns true if it is now discarded, and false if it is being processed, has succeeded or
     * is dead. The token needs the role {@code track} or {@code operate}.
     *
     * @throws MessageNotFoundException if the uid is unknown
     */
    public boolean cancelByUid(String queue, String uid) {
        return Uids.cancel(transport, queue, uid);
    }

    /** A setting overrides the environment. */
    public static final class Builder {
        private String server;
        private String token;
        private Path caCert;
        private Duration timeout = Duration.ofSeconds(15);
        private Duration retryFor = Duration.ofSeconds(30);
        private ObjectMapper mapper = Json.PAYLOADS;
        private Codec codec;

        private Builder() {}

        /** A URL or HOST:PORT, or those of a cluster's nodes separated by commas. The default is NIXIE_SERVER, or 127.0.0.1:8072. */
        public Builder server(String server) {
            this.server = server;
            return this;
        }

        /** The default is NIXIE_TOKEN, or the contents of NIXIE_TOKEN_FILE, which is read again after a 401. */
        public Builder token(String token) {
            this.token = token;
            return this;
        }

        /** A PEM file with the certificates to trust. The default is NIXIE_CACERT, or the JVM's. */
        public Builder caCert(Path file) {
            caCert = file;
            return this;
        }

        /** The time for a node to respond before the next one is tried. The default is 15 seconds. */
        public Builder timeout(Duration timeout) {
            this.timeout = Arguments.positive("timeout", timeout);
            return this;
        }

        /** How long a failed request is repeated. The default is 30 seconds. */
        public Builder retryFor(Duration duration) {
            retryFor = Arguments.notNegative("retryFor", duration);
            return this;
        }

        /** Converts payloads and headers. The default has the modules on the class path, and ignores unknown properties. */
        public Builder objectMapper(ObjectMapper mapper) {
            this.mapper = Objects.requireNonNull(mapper, "the mapper is null");
            return this;
        }

        /** Converts payloads instead of the {@link #objectMapper}. */
        public Builder codec(Codec codec) {
            this.codec = Objects.requireNonNull(codec, "the codec is null");
            return this;
        }

        public NixieClient build() {
            return new NixieClient(this);
        }
    }
}
