/* Every limit, with what happens when it is reached. Sizes in bytes, times in milliseconds. */
#pragma once

/* -- names and fields: over it, 422 naming the field ----------------------------------------- */
#define LIMIT_QUEUE_NAME 255
#define LIMIT_KEY 255
#define LIMIT_IDEMPOTENCY_KEY 255
#define LIMIT_UID 128
#define LIMIT_HEADERS (64 * 1024) /* as JSON; over it 422 */
/* The same of what came over AMQP: as much as the largest frame holds, each byte written as six */
#define LIMIT_HEADERS_OF_AMQP (1024 * 1024)
/* In a header_list, where a one-byte value takes 30 bytes of JSON. Over it: 422, or not shown. */
#define LIMIT_HEADER_VALUES 1024
#define LIMIT_PROPERTIES (128 * 1024) /* of AMQP, as on the wire: the largest frame */
#define LIMIT_WORKER 128
#define LIMIT_BATCH 1000 /* messages in one enqueue, claim or settle */
#define LIMIT_WAIT_SECONDS 20
#define LIMIT_OUTCOME_WAIT_SECONDS 60
#define LIMIT_CLOSED_CLAIMS 16384 /* ids of reclaimed claims; the oldest is forgotten */
/* Unfinished messages of one key in a fair queue; those beyond make way for others, and beyond the second also for
 * these. */
#define LIMIT_FEW_OF_KEY 10
#define LIMIT_MANY_OF_KEY 1000
#define LIMIT_LEASE_SECONDS 43200
#define LIMIT_DELAY_SECONDS 31536000
#define LIMIT_RETRIES 10         /* of a message (the API's contract) */
#define LIMIT_POLICY_RETRIES 250 /* of a queue's policy */
#define LIMIT_BACKOFF_LIST 32
#define LIMIT_OFFSET 1000000 /* of a list: further pages go by `after` */

#define LIMIT_POLICY_TEXT (16 * 1024) /* rules, allow_from, alerts of a policy, each as JSON */

/* -- kept texts: longer ones are cut at a character boundary --------------------------------- */
#define LIMIT_ERROR 4096
#define LIMIT_ERROR_CLASS 255
#define LIMIT_DETAIL (32 * 1024)

/* -- sizes ----------------------------------------------------------------------------------- */
#define LIMIT_RESULT (64 * 1024) /* of a success; over it 413, and nothing changes */
/* Without --payload-max: over HTTP, else 413; over AMQP, else 406 */
#define LIMIT_PAYLOAD (1024 * 1024)
#define LIMIT_PAYLOAD_OF_AMQP (16 * 1024 * 1024)
#define LIMIT_PAYLOAD_MOST (128 * 1024 * 1024) /* of --payload-max itself; refused at start */
/* A larger one is not read with its message, but piece by piece, or on another thread */
#define LIMIT_PAYLOAD_AT_ONCE (1024 * 1024)
/* A larger one is text in JSON where that is no longer than base64, else base64 */
#define LIMIT_PAYLOAD_ESCAPED (16 * 1024 * 1024)
/* Default of --body-max, or as much as a payload of --payload-max takes in base64; over it 413 */
#define LIMIT_BODY (16 * 1024 * 1024)
/* Of --body-max itself: a letter with the largest payload can be imported */
#define LIMIT_BODY_MOST (192 * 1024 * 1024)
/* A body with more JSON values than one for so many bytes is refused (413), if they are more than */
#define LIMIT_BODY_BYTES_A_VALUE 5
#define LIMIT_BODY_VALUES 1000000
/* Of a request of Amazon SQS, the largest with each character escaped; over it AWS's BatchRequestTooLong */
#define LIMIT_SQS_BODY (8 * 1024 * 1024)
/* ReceiveRequestAttemptIds that are known at once; the oldest is forgotten */
#define LIMIT_SQS_ATTEMPTS 10000
#define LIMIT_EXTRAS (64 * 1024)       /* what a front end keeps with a queue; it refuses more */
#define LIMIT_REPLY (16 * 1024 * 1024) /* payload in one reply: a claim or list ends early */
#define LIMIT_HEAD (32 * 1024)         /* request line and headers; over it 431 or 414 */
/* Around a payload in its record; all of it must fit a segment, else refused at start. */
#define LIMIT_AROUND_PAYLOAD (LIMIT_HEADERS + 4096)
#define LIMIT_QUEUES 1000000   /* over it 507 with its own title */
#define LIMIT_EXCHANGES 100000 /* over it 507, as for queues */
#define LIMIT_BINDINGS 1000000 /* the same */
#define LIMIT_ARGUMENTS                                                                            \
    (8 * 1024) /* of a queue, exchange or binding, as JSON; a policy's definition */
#define LIMIT_ID ((UINT64_C(1) << 53) - 1)
#define LIMIT_DELIVERIES ((1U << 22) - 1) /* a message's counter stays there */

/* -- the server ------------------------------------------------------------------------------ */
#define LIMIT_CONNECTIONS 4096 /* default; over it 503 and close, except for health checks */
#define LIMIT_INFLIGHT 8192    /* default; over it 503 with Retry-After */
#define LIMIT_REQUEST_TIMEOUT_MS 30000 /* a request arrives whole by then, else 408 and close */
#define LIMIT_IDLE_TIMEOUT_MS 75000    /* an idle connection is closed */
#define LIMIT_IMPORTS 4                /* of definitions, at work at once; 503 */

/* Default of --memory-max, as a share of the system's limit; at it, new messages are refused */
#define LIMIT_MEMORY_PERCENT 60
#define LIMIT_MEMORY_MIN (4 * 1024 * 1024) /* of --memory-max itself; refused at start */
/* All request bodies together, or a quarter of --memory-max if that is less; further ones wait */
#define LIMIT_BODIES (256 * 1024 * 1024)
#define LIMIT_BODY_UNRESERVED (32 * 1024)  /* a smaller request never waits for that budget */
#define LIMIT_BODY_SMALL (2 * 1024 * 1024) /* a smaller request never waits behind larger ones */

/* AMQP; LIMIT_CONNECTIONS holds for its connections, too: over it they are closed unheard */
#define LIMIT_AMQP_HANDSHAKE_MS 10000 /* from the first byte to open-ok; then closed */
#define LIMIT_AMQP_GRACE_MS 3000      /* for close-ok; then closed */
#define LIMIT_AMQP_ACK_MS 1800000     /* default of --amqp-ack-timeout; 406 */
#define LIMIT_AMQP_USERS 10000        /* --amqp-user, --amqp-users; refused at start */
#define LIMIT_AMQP_PERMISSIONS 100000 /* --amqp-permission, --amqp-users; the same */
#define LIMIT_AMQP_CHANNELS 2047      /* open at once in a connection; 530 */
#define LIMIT_AMQP_CONSUMERS 10000    /* of a connection; 530 */
#define LIMIT_AMQP_HEARTBEAT_S 60     /* proposed; what the client answers holds */
/* Of a connection at once, however fast: a larger burst could fill its consumers' output, and expire */
#define LIMIT_AMQP_FRAMES 512
#define AMQP_FRAMES_PER_YIELD 16  /* between two calls of conn_yield, which reads the clock */
#define LIMIT_AMQP_SETTLE 1000    /* of a channel, in one turn; the rest in the next */
#define LIMIT_PUBLISH_QUEUES 5000 /* that a publishing goes to in one turn; the same */
/* Of its copies in one turn, or a single one; the same */
#define LIMIT_PUBLISH_BYTES (64 * 1024 * 1024)
#define LIMIT_SUBSCRIPTION_KEYS 100    /* routing keys in one request */
#define LIMIT_PUBLISH_COPIES 50000     /* in an atomic batch */
#define LIMIT_AMQP_LEAVE 4000          /* deliveries of ended channels, in one turn; the same */
#define LIMIT_AMQP_ENDS 250            /* connections that end, in one turn; the same */
#define LIMIT_AMQP_UNREAD (256 * 1024) /* input of a connection; then its socket is not read */
/* Output of a connection that waits for its client, when it gets what a queue's limit would drop; else
 * CONN_OUT_HIGH ends deliveries */
#define LIMIT_AMQP_PRESSED (4 * 1024 * 1024)
/* The same, when its socket is not read any more. More than deliveries come to, which end before: a
 * client may write as long as it likes before it reads the next. */
#define LIMIT_AMQP_UNSENT (LIMIT_PAYLOAD_OF_AMQP + LIMIT_AMQP_PRESSED + 2 * 1024 * 1024)
#define LIMIT_AMQP_NAME 255 /* a connection's name, given by the client; cut */
/* Of a connection's messages that are not whole, and of its transactions; 406 */
#define LIMIT_AMQP_KEPT (128 * 1024 * 1024)

#define LIMIT_DRAIN_MS 25000 /* SIGTERM: what is in flight by then is cut */

/* -- the story: what of a message's history is carried when its segment is cleaned ----------- */
#define LIMIT_ATTEMPTS_FIRST 3
#define LIMIT_ATTEMPTS_LAST 20

/* -- dead letters ---------------------------------------------------------------------------- */
#define LIMIT_FINGERPRINT 255   /* given by a worker; longer ones are cut */
#define LIMIT_ACTOR 128         /* the same */
#define LIMIT_AUDIT_REASON 1024 /* 422 */
#define LIMIT_PAUSE_REASON 255  /* shown with a paused queue; cut */
#define LIMIT_PARKED_KEYS 100   /* parked by hand in a queue; over it 409 */
#define LIMIT_OWNER 128         /* 422 */
#define LIMIT_NOTE 4096         /* 422 */
#define LIMIT_JOB_NAME 128      /* 422 */
#define LIMIT_PATCH (16 * 1024) /* of a job, as JSON; 422 */
#define LIMIT_REDRIVES 1000     /* of a queue's redrive_limit */
#define LIMIT_GROUPS                                                                               \
    10000                       /* over it the longest quiet empty one is forgotten; when none is
                                      empty, new causes of a queue go into one group "other" */
#define LIMIT_RETRY_CAUSES 4096 /* over it, retrying messages have no cause */
#define LIMIT_QUEUE_RETRY_CAUSES 100    /* over it, they go to "(other causes)" */
#define LIMIT_DIAGNOSES 1000            /* stored comparisons; over it the oldest is forgotten */
#define LIMIT_TIME_MS 253402300799999LL /* the year 9999; 422 */
#define LIMIT_SCANS 64                  /* suspended; further scans run without progress replies */
#define LIMIT_SCAN_IDLE_MS 30000        /* then a suspended scan is dropped: 404 */
#define LIMIT_JOBS_ACTIVE 100           /* not ended; over it 429 */
#define LIMIT_JOB_KEY_MS 86400000       /* an idempotency key of a job is known for so long */
#define LIMIT_JOBS_KEPT 10000           /* the oldest that ended is forgotten (its audit stays) */
#define LIMIT_AUDIT 1000000             /* entries; the oldest are forgotten */
#define LIMIT_UNDISCARD_MS 86400000     /* then a discarded letter is gone */
#define LIMIT_SAMPLE 10                 /* the default sample, of a job over more than */
#define LIMIT_SAMPLE_FROM 100           /* so many letters */
#define LIMIT_OBSERVE_SECONDS 86400     /* of a source or a redrive */
#define LIMIT_PROBES 40                 /* failed probes and samples at which a waiting job stops */
#define LIMIT_PROBE_INTERVAL_MS 7200000 /* their interval doubles up to this */
#define LIMIT_STOP_OUTCOMES 20          /* a running job stops for its share only after so many */
/* after an absence of the server: for workers to come back and report; those of `nixie work` try again
 * every 5 s at the latest */
#define LIMIT_REPORT_MS 15000
#define LIMIT_WORKER_SEEN_MS 60000   /* a worker that asked for work within counts as there */
#define LIMIT_WORKER_KEPT_MS 3600000 /* one that has been silent for longer is forgotten */
/* Known at once, each in a queue: for another one the longest idle makes way; when all are busy, it is not listed */
#define LIMIT_WORKERS 50000
/* 422: ids given out later are above all that are there, and must not run out */
#define LIMIT_IMPORT_ID ((UINT64_C(1) << 52) - 1)
#define LIMIT_IMPORT_ATTEMPTS 1000 /* lines of story a letter; 422 */

/* -- the history of queues ------------------------------------------------------------------- */
/* In memory, and about twice that on disk; then minutes are joined to ten sooner, and the oldest go. A queue takes
 * 32 bytes for each minute in which something happened there. */
#define LIMIT_HISTORY_BYTES (64 * 1024 * 1024)
#define LIMIT_HISTORY_LIVE 1000 /* queues; of more, what is told of all begins a minute ago */
#define LIMIT_STATS_SPANS 1500  /* numbers in a column of one reply; 422 */

/* -- who watches what happens ----------------------------------------------------------------- */
#define LIMIT_EVENTS 512 /* kept for those that come back, or are slow; then they are told so */
#define LIMIT_EVENTS_BYTES (8 * 1024 * 1024) /* of them: several times what comes in a second */
#define LIMIT_EVENTS_READERS 200             /* 503 with Retry-After */

/* -- work in one turn of the loop: the rest goes on in the next ------------------------------ */
#define LIMIT_BODY_AT_ONCE (128 * 1024) /* a larger body is read on another thread */

/* Named tokens. Over a limit, the token is not created. */
#define LIMIT_TOKENS 1000
#define LIMIT_TOKEN_NAME 64
#define LIMIT_TOKEN_PATTERNS 1024 /* bytes of one token's queue patterns */
#define LIMIT_TOKEN_SECONDS (3650 * 86400)

#define LIMIT_TICK_QUEUES 1000   /* deleted, by their x-expires */
#define LIMIT_WALK_LETTERS 20000 /* looked at in memory for one page; then it says so */
#define LIMIT_WALK_READS 2000    /* messages read from disk for one page; then it says so */
#define LIMIT_WALK_BYTES (4 * 1024 * 1024) /* and bytes of them; the same */
#define LIMIT_RELIEVE_MESSAGES 1000        /* evicted by one operation */
#define LIMIT_RELIEVE_BYTES (256 * 1024)   /* written to shorten queues that are too long */
#define LIMIT_LIST_LOOKS 5000              /* messages passed in a list */
#define LIMIT_AUDIT_WALK 20000             /* entries read for one page */
#define LIMIT_WORKERS_LOOKS 5000           /* workers looked at for one page */
#define LIMIT_CLEAN_BYTES (512 * 1024)     /* read by the cleaner */
/* Waiting for the disk; connections are not read until it is less. */
#define LIMIT_UNSYNCED (32 * 1024 * 1024)
