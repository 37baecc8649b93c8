package nixie

import (
	"errors"
	"fmt"
	"net/http"
	"time"
)

const maxPostponement = 365 * 24 * time.Hour

// ErrUnavailable means that no node was reachable and able to serve a request. The request may have taken effect.
var ErrUnavailable = errors.New("the server is unavailable")

// ErrMessageNotFound means that the queue has no message with the uid, for example after its retention, or does not exist.
var ErrMessageNotFound = errors.New("the message was not found")

// ErrPermanent dead-letters a message without further attempts, if the handler's error wraps it. See also [Permanent].
var ErrPermanent = errors.New("permanent error")

// The results of [context.Cause] for a handler's context.
var (
	ErrLeaseLost = errors.New("the lease was lost")
	ErrTimeLimit = errors.New("the attempt exceeded the time limit")
	ErrShutdown  = errors.New("the grace period of the shutdown ended")
)

var errNotNixie = errors.New("the reply is not that of a Nixie server")

// APIError is the server's refusal of a request.
type APIError struct {
	Status int
	Title  string
	Detail string
}

func (e *APIError) Error() string {
	if e.Detail == "" {
		return fmt.Sprintf("%d %s", e.Status, e.Title)
	}
	return fmt.Sprintf("%d %s: %s", e.Status, e.Title, e.Detail)
}

// statusOf returns 0 unless the server refused the request.
func statusOf(err error) int {
	var refusal *APIError
	if errors.As(err, &refusal) && !errors.Is(err, ErrUnavailable) {
		return refusal.Status
	}
	return 0
}

// nixieStatusOf is like statusOf, but returns 0 for the refusal of a proxy or another server.
func nixieStatusOf(err error) int {
	if errors.Is(err, errNotNixie) {
		return 0
	}
	return statusOf(err)
}

// isOldNodeRefusal reports whether a cluster lacks a feature until its last node has been upgraded.
func isOldNodeRefusal(err error) bool {
	var refusal *APIError
	return nixieStatusOf(err) == http.StatusConflict && errors.As(err, &refusal) && refusal.Title == "upgrade incomplete"
}

// wrap prefixes an error that leaves the package. It returns nil for nil.
func wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("nixie: %w", err)
}

type permanentError struct{ error }

func (e permanentError) Unwrap() error        { return e.error }
func (e permanentError) Is(target error) bool { return target == ErrPermanent }

// Permanent marks an error as [ErrPermanent] without changing its text. It returns nil for nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanentError{err}
}

// PostponeError is the result of [Postpone]. A test of a handler can find it with [errors.As].
type PostponeError struct{ delay time.Duration }

// Delay is the time until the message is delivered again.
func (e *PostponeError) Delay() time.Duration { return e.delay }

func (e *PostponeError) Error() string { return fmt.Sprintf("postponed for %v", e.delay) }

// Postpone returns an error with which a handler returns its message to the queue for the delay, without using an attempt.
func Postpone(delay time.Duration) error {
	if delay < 0 || delay > maxPostponement {
		return fmt.Errorf("nixie: the delay of a postponement must be between 0 and 365 days, but is %v", delay)
	}
	return &PostponeError{delay}
}
