package nixie

// This file has the result that a success can carry. Whatever goes wrong with a result, the success is still reported.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"unicode/utf8"
)

const (
	maxResultBytes = 64 << 10
	tooLarge       = "too_large"
)

// ResultHandler is a [Handler] whose success stores a result for [Client.Outcome].
// The result is encoded like the payload of a [Job], and must be UTF-8 of at most 64 KiB. A nil result stores nothing.
type ResultHandler func(ctx context.Context, message *Message) (any, error)

// handlerResult holds the members of a success that describe its result.
type handlerResult struct {
	Result        *string `json:"result,omitempty"`
	ResultOmitted string  `json:"result_omitted,omitempty"`
}

// resultKey is the context key of a delivery's *atomic.Pointer[handlerResult]. The result cannot be returned through a Middleware.
type resultKey struct{}

// WorkWithResults is like [Client.Work], but stores the handler's results. If one cannot be stored, it logs a warning, and the message
// still succeeds. A [Middleware] must call the handler with a context that is derived from its own.
func (c *Client) WorkWithResults(ctx context.Context, queue string, handler ResultHandler, config WorkerConfig) error {
	if handler == nil {
		return errors.New("nixie: the handler is nil")
	}
	return c.Work(ctx, queue, func(ctx context.Context, message *Message) error {
		value, err := handler(ctx, message)
		if err != nil || value == nil {
			return err
		}
		result, err := encodeResult(value)
		if target, ok := ctx.Value(resultKey{}).(*atomic.Pointer[handlerResult]); ok {
			target.Store(&result)
		} else {
			err = errors.New("the middleware has replaced the context")
		}
		if err != nil {
			c.logger.Warn("nixie: the result is not stored", "queue", queue, "id", message.ID, "reason", err)
		}
		return nil
	}, config)
}

// encodeResult returns the members of the success also with an error.
func encodeResult(value any) (_ handlerResult, err error) {
	defer func() {
		if recovered := recover(); recovered != nil { // in the application's MarshalJSON
			err = fmt.Errorf("it cannot be encoded: panic: %v", recovered)
		}
	}()
	data, err := encodePayload(value)
	switch {
	case err != nil:
		return handlerResult{}, fmt.Errorf("it cannot be encoded: %w", err)
	case !utf8.Valid(data):
		return handlerResult{}, errors.New("it cannot be encoded: it is not UTF-8")
	case len(data) > maxResultBytes:
		return handlerResult{ResultOmitted: tooLarge}, errors.New("it is larger than 64 KiB")
	}
	text := string(data)
	return handlerResult{Result: &text}, nil
}

func (a *action) hasResult() bool {
	return a.handlerResult != handlerResult{}
}

// dropResults reports whether any item had a result. After a 413, a success says that its result was too large. After another refusal,
// it has neither member.
func (s *settler) dropResults(batch []item, refusal error) bool {
	found := false
	for i := range batch {
		a := &batch[i].action
		found = found || a.hasResult()
		var rest handlerResult
		if a.Result != nil {
			s.logger.Warn("nixie: the result is not stored", "id", a.ID, "reason", refusal)
			if statusOf(refusal) == http.StatusRequestEntityTooLarge {
				rest.ResultOmitted = tooLarge
			}
		}
		a.handlerResult = rest
	}
	return found
}
