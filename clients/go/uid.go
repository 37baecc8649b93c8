package nixie

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	uidHeader   = "nixie-uid"
	maxUIDBytes = 128

	outcomePollDuration = 10 * time.Second       // below the timeouts of common proxies
	minOutcomeInterval  = 100 * time.Millisecond // a server that is shutting down answers at once
)

// declaredUID marks a header that WithUID has set. Any other may have been copied from a received message.
type declaredUID string

// WithUID returns a copy of the job with a uid: an address of 1 to 128 bytes for [Client.Outcome] and [Client.CancelByUID].
// It names the queue's newest message that has it, and does not deduplicate. It is stored in Headers, so set those first.
func (j Job) WithUID(uid string) Job {
	headers := make(map[string]any, len(j.Headers)+1)
	maps.Copy(headers, j.Headers)
	headers[uidHeader] = declaredUID(uid)
	j.Headers = headers
	return j
}

func checkUID(uid string) error {
	if uid == "" || len(uid) > maxUIDBytes || !utf8.ValidString(uid) || strings.Contains(uid, "\x00") {
		return fmt.Errorf("the uid must be 1 to %d bytes of UTF-8 without NUL", maxUIDBytes)
	}
	return nil
}

// checkDeclaredUID is needed because the server would take an invalid uid for an ordinary header.
func checkDeclaredUID(headers map[string]any) error {
	if uid, ok := headers[uidHeader].(declaredUID); ok {
		return checkUID(string(uid))
	}
	return nil
}

// headersToSend omits the headers that tell Nixie about one message, and would misidentify a message to which a handler passes them on.
func headersToSend(headers map[string]any) map[string]any {
	headers = maps.Clone(headers)
	maps.DeleteFunc(headers, func(name string, value any) bool {
		_, isDeclared := value.(declaredUID)
		return !isDeclared && strings.HasPrefix(strings.TrimPrefix(name, "x-"), "nixie-") && name != "nixie-due"
	})
	return headers
}

// uidPath cannot use queuePath, because on this route path_name replaces the uid and not the queue's name.
func uidPath(queue, uid string, waitSeconds int64) string {
	query := url.Values{}
	if isRewrittenByProxies(uid) {
		query.Set("path_name", uid)
		uid = "-"
	}
	if waitSeconds > 0 {
		query.Set("wait", strconv.FormatInt(waitSeconds, 10))
	}
	path := "/queues/" + url.PathEscape(queue) + "/uids/" + url.PathEscape(uid)
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

// MessageOutcome is the result of [Client.Outcome].
type MessageOutcome struct {
	ID int64
	// State is pending, processing, succeeded, dead or discarded. A message stays dead in a dead-letter queue until it is redriven.
	State string
	// Done means that the message has succeeded, died or been discarded.
	Done bool
	// Result is what a [ResultHandler] returned, as text or JSON. It is nil if there is none.
	Result []byte
	// ResultOmitted says why a result is missing: too_large, disk_full, lost or masked.
	ResultOmitted string
	// These describe the newest failure, also if a later attempt has succeeded. The detail is usually a stack trace.
	Error, ErrorClass, ErrorDetail string
	// OutboxBehind means that the server could not read an outbox to its end, so a newer message with the uid may wait there.
	OutboxBehind bool
}

type outcomeReply struct {
	ID            int64
	UID           string
	Status        string
	Outcome       string
	Result        *string
	ResultOmitted string `json:"result_omitted"`
	LastError     string `json:"last_error"`
	ErrorClass    string `json:"error_class"`
	Detail        string
	OutboxBehind  bool `json:"outbox_behind"`
}

func (r *outcomeReply) isFromNixie() bool { return r.UID != "" }

func (r *outcomeReply) outcome() MessageOutcome {
	outcome := MessageOutcome{ID: r.ID, State: cmp.Or(r.Outcome, "pending"), Done: r.Outcome != "", ResultOmitted: r.ResultOmitted,
		Error: r.LastError, ErrorClass: r.ErrorClass, ErrorDetail: withoutDeclaration(r.Detail), OutboxBehind: r.OutboxBehind}
	if !outcome.Done && r.Status == "processing" {
		outcome.State = r.Status
	}
	if r.Result != nil {
		outcome.Result = []byte(*r.Result)
	}
	return outcome
}

// Outcome returns the state of the message with the uid as soon as it is done, or else at the end of the wait, which is rounded up to
// seconds. An unknown uid is [ErrMessageNotFound]. The token needs the role track or read.
func (c *Client) Outcome(ctx context.Context, queue, uid string, wait time.Duration) (MessageOutcome, error) {
	if err := cmp.Or(checkQueue(queue), checkUID(uid), checkDuration("the wait", wait)); err != nil {
		return MessageOutcome{}, wrap(err)
	}
	start := time.Now()
	for {
		var reply outcomeReply
		sentAt := time.Now()
		err := c.transport.retry(ctx, func() error {
			seconds := roundUp(min(max(0, wait-time.Since(start)), outcomePollDuration))
			timeout := max(c.transport.timeout, time.Duration(seconds)*time.Second+c.transport.timeout) // the sum can overflow
			return c.transport.attempt(ctx, http.MethodGet, uidPath(queue, uid, seconds), nil, nil, &reply, timeout)
		})
		if err != nil {
			return MessageOutcome{}, wrap(markNotFound(err))
		}
		if reply.Outcome != "" || time.Since(start) >= wait {
			return reply.outcome(), nil
		}
		if !sleep(ctx, minOutcomeInterval-time.Since(sentAt)) {
			return MessageOutcome{}, wrap(ctx.Err())
		}
	}
}

// CancelByUID cancels the pending message with the uid. It returns true if the message is now discarded, and false if it is being
// processed, has succeeded or is dead. An unknown uid is [ErrMessageNotFound]. The token needs the role track or operate.
func (c *Client) CancelByUID(ctx context.Context, queue, uid string) (bool, error) {
	if err := cmp.Or(checkQueue(queue), checkUID(uid)); err != nil {
		return false, wrap(err)
	}
	err := c.transport.request(ctx, http.MethodDelete, uidPath(queue, uid, 0), nil, new(messageReply))
	if nixieStatusOf(err) == http.StatusConflict && !isOldNodeRefusal(err) {
		return strings.Contains(err.Error(), "is discarded"), nil // as in a retry after a lost reply
	}
	return err == nil, wrap(markNotFound(err))
}

// markNotFound returns other errors unchanged. Any other 404 says nothing about the message.
func markNotFound(err error) error {
	var refusal *APIError
	if nixieStatusOf(err) == http.StatusNotFound && errors.As(err, &refusal) &&
		(refusal.Title == "no such message" || refusal.Title == "no such queue") {
		return fmt.Errorf("%w: %w", ErrMessageNotFound, err)
	}
	return err
}
