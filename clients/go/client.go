// Package nixie is a producer, a worker and an error reporter for the Nixie message queue.
//
// A [Client] enqueues jobs, and its method [Client.Work] runs a [Handler] for each message of a queue.
// A [Reporter] sends the errors of consumers that use another protocol.
package nixie

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const maxBatch = 1000

// Config configures a [Client]. Its zero value takes the settings from the environment.
type Config struct {
	// Server is a URL or HOST:PORT, or those of a cluster's nodes separated by commas.
	// The default is NIXIE_SERVER, or http://127.0.0.1:8072.
	Server string
	// Token defaults to NIXIE_TOKEN, or to the contents of NIXIE_TOKEN_FILE, which is read again after a 401.
	Token string
	// CACert is a PEM file with the certificates to trust. The default is NIXIE_CACERT, or the system's.
	CACert string
	// Timeout is the time for a node to respond before the next one is tried. The default is 15 seconds.
	Timeout time.Duration
	// RetryFor is how long a failed request is repeated. The default is 30 seconds.
	RetryFor time.Duration
	// HTTPClient sends the requests, for example through a proxy or with instrumentation. CACert then has no effect.
	// Its Timeout and CheckRedirect are ignored, because a worker's requests wait on purpose.
	HTTPClient *http.Client
	// Logger defaults to [slog.Default].
	Logger *slog.Logger
}

// Client is a connection to a server or cluster. It is safe for concurrent use.
type Client struct {
	transport *transport
	logger    *slog.Logger
}

// NewClient validates the configuration. It does not connect.
func NewClient(config Config) (*Client, error) {
	transport, err := newTransport(config)
	if err != nil {
		return nil, wrap(err)
	}
	return &Client{transport, cmp.Or(config.Logger, slog.Default())}, nil
}

// Close closes the idle connections. A later request opens a new one.
func (c *Client) Close() {
	c.transport.http.CloseIdleConnections()
}

// Job is a message to enqueue. A zero field selects the queue's default, and durations are rounded up to seconds.
// See also [Job.WithUID].
type Job struct {
	// Payload is sent unchanged if it is a string or a []byte, and as JSON otherwise.
	Payload any
	// Key orders messages if the queue's policy has an order.
	Key string
	// Headers may be those of a received message, because Nixie's own headers are left out.
	Headers map[string]any
	// Priority is 0 to 9, highest first.
	Priority int
	Delay    time.Duration
	TTL      time.Duration
	// MaxRetries counts all attempts, including the first.
	MaxRetries int
	// IdempotencyKey deduplicates separate calls. The default is a random key, which deduplicates the retries of one call.
	IdempotencyKey string
}

// EnqueueResult identifies a stored message.
type EnqueueResult struct {
	ID int64
	// Duplicate means that nothing was stored, and ID is that of an earlier message with the same IdempotencyKey.
	Duplicate bool
}

type encodedJob struct {
	Payload        *string        `json:"payload,omitempty"`
	PayloadBase64  string         `json:"payload_base64,omitempty"`
	Key            string         `json:"key,omitempty"`
	Headers        map[string]any `json:"headers,omitempty"`
	Priority       int            `json:"priority,omitempty"`
	DelaySeconds   int64          `json:"delay_seconds,omitempty"`
	TTLSeconds     int64          `json:"ttl_seconds,omitempty"`
	MaxRetries     int            `json:"max_retries,omitempty"`
	IdempotencyKey string         `json:"idempotency_key"`
}

func encodePayload(payload any) ([]byte, error) {
	switch value := payload.(type) {
	case nil:
		return nil, errors.New("the payload is nil")
	case string:
		return []byte(value), nil
	case []byte:
		return value, nil
	}
	data, err := json.Marshal(payload)
	if err != nil {
		return nil, fmt.Errorf("the payload has no JSON form: %w", err)
	}
	return data, nil
}

func (c *Client) encodeJob(job Job) (encodedJob, error) {
	payload, err := encodePayload(job.Payload)
	if err = cmp.Or(err, checkDuration("Delay", job.Delay), checkDuration("TTL", job.TTL), checkDeclaredUID(job.Headers)); err != nil {
		return encodedJob{}, err
	}
	if !utf8.ValidString(job.Key) || !utf8.ValidString(job.IdempotencyKey) { // JSON would make distinct keys equal
		return encodedJob{}, errors.New("a key is not valid UTF-8")
	}
	encoded := encodedJob{
		Key:            job.Key,
		Headers:        headersToSend(job.Headers),
		Priority:       job.Priority,
		DelaySeconds:   roundUp(job.Delay),
		TTLSeconds:     roundUp(job.TTL),
		MaxRetries:     job.MaxRetries,
		IdempotencyKey: cmp.Or(job.IdempotencyKey, c.transport.retryKey()),
	}
	if utf8.Valid(payload) {
		text := string(payload)
		encoded.Payload = &text
	} else {
		encoded.PayloadBase64 = base64.StdEncoding.EncodeToString(payload)
	}
	return encoded, nil
}

// Enqueue stores a message durably. Its retries create no duplicates.
// After [ErrUnavailable] the message may have been stored, so set an IdempotencyKey if you will repeat the call.
func (c *Client) Enqueue(ctx context.Context, queue string, job Job) (EnqueueResult, error) {
	results, err := c.EnqueueBatch(ctx, queue, []Job{job})
	if err != nil {
		return EnqueueResult{}, err
	}
	return results[0], nil
}

type enqueueReply struct {
	IDs        []int64
	Duplicates int
}

func (r *enqueueReply) isFromNixie() bool { return r.IDs != nil }

// EnqueueBatch stores up to 1000 messages atomically. The results are in the order of the jobs.
func (c *Client) EnqueueBatch(ctx context.Context, queue string, jobs []Job) ([]EnqueueResult, error) {
	if err := checkQueue(queue); err != nil || len(jobs) == 0 {
		return nil, wrap(err)
	}
	if len(jobs) > maxBatch {
		return nil, fmt.Errorf("nixie: a batch has at most %d messages", maxBatch)
	}
	items := make([]encodedJob, len(jobs))
	for i, job := range jobs {
		var err error
		if items[i], err = c.encodeJob(job); err != nil {
			return nil, wrap(err)
		}
	}
	var reply enqueueReply
	if err := c.transport.request(ctx, http.MethodPost, queuePath(queue, "messages"), items, &reply); err != nil {
		return nil, wrap(err)
	}
	if len(reply.IDs) != len(jobs) {
		return nil, wrap(errNotNixie)
	}
	return markDuplicates(jobs, reply.IDs, reply.Duplicates), nil
}

// The reply only counts its duplicates. IDs increase, so the new messages have the highest ones.
func markDuplicates(jobs []Job, ids []int64, duplicates int) []EnqueueResult {
	sorted := slices.Clone(ids)
	slices.Sort(sorted)
	sorted = slices.Compact(sorted)
	isNew := map[int64]bool{}
	for _, id := range sorted[len(sorted)-(len(ids)-duplicates):] {
		isNew[id] = true
	}
	results := make([]EnqueueResult, len(ids))
	for i, id := range ids {
		// A duplicate of an automatic key is a retry of this same call.
		results[i] = EnqueueResult{id, !isNew[id] && jobs[i].IdempotencyKey != ""}
		delete(isNew, id)
	}
	return results
}

// Cancel cancels a pending message. It returns false if the message is being processed, has finished or is not in the queue.
func (c *Client) Cancel(ctx context.Context, queue string, id int64) (bool, error) {
	if err := checkQueue(queue); err != nil {
		return false, wrap(err)
	}
	err := c.transport.request(ctx, http.MethodDelete, queuePath(queue, "messages/"+strconv.FormatInt(id, 10)), nil, new(messageReply))
	if status := nixieStatusOf(err); status == http.StatusNotFound || status == http.StatusConflict {
		return strings.Contains(err.Error(), "is discarded"), nil // as in a retry after a lost reply
	}
	return err == nil, wrap(err)
}

// MessageState is the result of [Client.State].
type MessageState struct {
	Queue string
	// Status is pending, processing, succeeded, dead, parked or discarded.
	Status string
	// RetryCount is the number of attempts that have failed.
	RetryCount int    `json:"retry_count"`
	LastError  string `json:"last_error"`
}

type messageReply struct {
	MessageState
	Death *struct{}
}

func (r *messageReply) isFromNixie() bool { return r.Queue != "" }

// State returns nil if no queue has the message, for example after its retention. The token needs the role read.
func (c *Client) State(ctx context.Context, id int64) (*MessageState, error) {
	var reply messageReply
	err := c.transport.request(ctx, http.MethodGet, "/messages/"+strconv.FormatInt(id, 10), nil, &reply)
	if nixieStatusOf(err) == http.StatusNotFound {
		return nil, nil
	} else if err != nil {
		return nil, wrap(err)
	}
	if reply.Death != nil && (reply.Status == "pending" || reply.Status == "processing") { // in a dead-letter queue
		reply.Status = "dead"
	}
	return &reply.MessageState, nil
}

func checkQueue(queue string) error {
	if queue == "" {
		return errors.New("the queue name is empty")
	}
	return nil
}

func checkDuration(name string, duration time.Duration) error {
	if duration < 0 {
		return fmt.Errorf("%s must not be negative, but is %v", name, duration)
	}
	return nil
}

func roundUp(duration time.Duration) int64 {
	return int64(duration/time.Second + min(duration%time.Second, 1))
}
