package nixie

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"
)

// Handler processes one message. The message succeeds if it returns nil, and the attempt fails if it returns an error or panics.
// See [Permanent] and [Postpone] for the other outcomes.
//
// The context is cancelled with the cause [ErrLeaseLost], [ErrTimeLimit] or [ErrShutdown]. Another worker may then get the message,
// and it does not succeed even if the handler returns nil.
type Handler func(ctx context.Context, message *Message) error

// Middleware wraps a handler, for example in a span or a transaction.
type Middleware func(next Handler) Handler

// Message is one delivery of a message. A test of a handler can build one as a literal.
type Message struct {
	// ID is the same in every attempt.
	ID    int64
	Queue string
	// Attempt is 1 for the first delivery.
	Attempt int
	Key     string
	// Headers holds numbers as [json.Number].
	Headers map[string]any
	Payload []byte
	// MaxRetries is the message's limit of attempts, and RetryCount the number that it has used before this one.
	MaxRetries, RetryCount int
}

// Decode parses the payload as JSON. Its error is [Permanent], because a retry would meet the same payload.
func (m *Message) Decode(value any) error {
	err := json.Unmarshal(bytes.TrimPrefix(m.Payload, []byte("\ufeff")), value)
	if errors.As(err, new(*json.InvalidUnmarshalError)) { // value is not a pointer, which is no fault of the message
		return err
	}
	return Permanent(err)
}

// claimed is the message object in the reply to a claim.
type claimed struct {
	ID                int64
	Queue             string
	Attempt           int
	MaxRetries        int `json:"max_retries"`
	RetryCount        int `json:"retry_count"`
	Key               string
	Headers           json.RawMessage
	Payload           string
	PayloadBase64     []byte `json:"payload_base64"`
	Lease             string
	UpdatedAt         string `json:"updated_at"`
	LeaseExpiresAt    string `json:"lease_expires_at"`
	MaxAttemptSeconds int64  `json:"max_attempt_seconds"`
}

func (c *claimed) message() *Message {
	message := &Message{ID: c.ID, Queue: c.Queue, Attempt: c.Attempt, Key: c.Key, Payload: append(c.PayloadBase64, c.Payload...),
		MaxRetries: c.MaxRetries, RetryCount: c.RetryCount}
	if c.Headers != nil {
		decoder := json.NewDecoder(bytes.NewReader(c.Headers))
		decoder.UseNumber()                  // a float64 would round large integers
		_ = decoder.Decode(&message.Headers) // the server sends only objects
	}
	return message
}

// leaseDuration uses two times of the server's clock, so the worker's clock does not matter.
func (c *claimed) leaseDuration() time.Duration {
	start, _ := time.Parse(time.DateTime, c.UpdatedAt)
	end, _ := time.Parse(time.DateTime, c.LeaseExpiresAt)
	return max(time.Second, end.Sub(start))
}
