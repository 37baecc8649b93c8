package nixie

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

const (
	linger         = time.Millisecond // lets short jobs that were claimed together be settled together
	maxBatchBytes  = 1 << 20
	releaseTimeout = 5 * time.Second // of a request after the grace period
)

// item is an outcome, or an extension that awaits its result.
type item struct {
	action action
	logged action // the action before it was shortened
	lease  time.Duration
	reply  chan result // nil for an outcome
	// holdsSlot is true for an outcome, until a lost claim takes over its slot.
	holdsSlot bool
}

func countSlots(batch []item) int {
	slots := 0
	for _, item := range batch {
		if item.holdsSlot {
			slots++
		}
	}
	return slots
}

type result struct {
	Status            string
	Error             *APIError
	MaxAttemptSeconds int64 `json:"max_attempt_seconds"`
	sentAt            time.Time
}

type settleRequest struct {
	Items []action      `json:"items"`
	Claim *claimRequest `json:"claim,omitempty"`
}

// settleReply omits claim_error. That is left to the poller, which meets the same error.
type settleReply struct {
	Results  []result
	Messages []*claimed
}

func (r *settleReply) isFromNixie() bool { return r.Results != nil }

// settler sends a worker's outcomes and extensions in order, one batch at a time.
type settler struct {
	*worker
	backoff backoff
}

func newSettler(w *worker) *settler {
	return &settler{w, backoff{transport: w.transport}}
}

func (s *settler) run(working context.Context) {
	for {
		select {
		case first := <-s.items:
			s.settle(s.collect(first))
		case <-working.Done():
			return
		}
	}
}

func (s *settler) collect(first item) []item {
	timer := time.NewTimer(linger)
	defer timer.Stop()
	batch, size := []item{first}, first.action.size()
	for len(batch) < maxBatch && size < maxBatchBytes && (len(s.items) > 0 || s.running.Load() > 0) {
		var next item
		if len(s.items) > 0 {
			next = <-s.items
		} else {
			select {
			case next = <-s.items:
			case <-timer.C:
				return batch
			}
		}
		batch, size = append(batch, next), size+next.action.size()
	}
	return batch
}

func (a *action) size() int {
	if a.Result != nil {
		return len(*a.Result)
	}
	return len(a.Error) + len(a.Detail)
}

func (s *settler) settle(batch []item) {
	outcomes := 0
	for _, item := range batch {
		if item.reply == nil {
			outcomes++
		}
	}
	reply, sentAt, err := s.send(batch)
	status := statusOf(err)
	isBodyRefused := status == http.StatusRequestEntityTooLarge || errors.Is(err, errBodyRefused)
	if isBodyRefused && len(batch) > 1 {
		s.settle(batch[:len(batch)/2])
		s.settle(batch[len(batch)/2:])
		return
	}
	if isBodyRefused && s.dropResults(batch, err) {
		s.settle(batch)
		return
	}
	if isBodyRefused && isProxyRefusal(err) && batch[0].action.canShorten() {
		s.logger.Warn("nixie: a proxy refused the failure, so it is sent with less text", "id", batch[0].action.ID, "error", err)
		batch[0].action.shorten()
		s.settle(batch)
		return
	}
	if err != nil && status != http.StatusRequestEntityTooLarge && status != http.StatusNotFound { // 404: the queue was deleted
		s.fail(err)
	}
	var repeated []item
	for i, item := range batch {
		var r result
		if err == nil {
			r = reply.Results[i]
		} else {
			r.Error = &APIError{Title: err.Error()}
		}
		if r.sentAt = sentAt; item.reply != nil {
			item.reply <- r
		} else if r.Error != nil && nixieStatusOf(r.Error) == http.StatusRequestEntityTooLarge && s.dropResults(batch[i:i+1], r.Error) {
			item.action, item.holdsSlot = batch[i].action, false // this request has already claimed for the slot
			repeated = append(repeated, item)
		} else {
			s.logResult(item.logged, r)
		}
	}
	s.accept(reply.Messages, countSlots(batch))
	s.unsettled.Add(len(repeated) - outcomes)
	if len(repeated) > 0 {
		s.settle(repeated)
	}
}

// logResult logs errors in the background, because an application's handler for them may be slow.
func (s *settler) logResult(outcome action, r result) {
	logError := func(text string, attributes ...any) {
		attributes = append(attributes, outcome.logAttributes()...)
		s.inBackground(func() { s.logger.ErrorContext(s.base, text, attributes...) })
	}
	switch {
	case r.Status == "dead" || r.Status == "discarded":
		logError("nixie: the message failed for the last time", "status", r.Status)
	case r.Error != nil && outcome.err != nil: // it may have been final
		logError("nixie: the attempt failed, and that outcome was not confirmed", "reason", r.Error.Title)
	case r.Error != nil:
		s.logger.Warn("nixie: an outcome was not confirmed", "id", outcome.ID, "reason", r.Error.Title)
	}
}

// send retries without a limit while the worker runs. In a shutdown, it gives up after RetryFor or the grace period.
func (s *settler) send(batch []item) (settleReply, time.Time, error) {
	actions := make([]action, len(batch))
	for i, item := range batch {
		actions[i] = item.action
	}
	refusals := 0
	for {
		request, timeout := settleRequest{Items: actions}, s.timeout(batch[0].lease)
		claimID, header, freedSlots := "", http.Header{}, countSlots(batch)
		if freedSlots > 0 && s.stopping.Err() == nil && timeout == s.transport.timeout { // an early timeout would abort the claim
			claim := s.claim
			claim.Count, request.Claim, claimID = freedSlots, &claim, randomID()
			header.Set("Nixie-Claim", claimID)
		}
		var reply settleReply
		sentAt := time.Now()
		err := s.transport.attempt(s.base, http.MethodPost, queuePath(s.queue, "settle"), header, request, &reply, timeout)
		if err == nil && (len(reply.Results) != len(batch) || !fit(reply.Messages, freedSlots)) {
			err = errNotNixie
		}
		if err != nil {
			reply.Messages = nil
		}
		if !errors.Is(err, ErrUnavailable) {
			s.backoff.failures = 0
			return reply, sentAt, err
		}
		if claimID != "" {
			for i := range batch {
				batch[i].holdsSlot = false
			}
			s.inBackground(func() { s.accept(s.reclaim(claimID, freedSlots), freedSlots) })
		}
		if isProxyRefusal(err) && (len(batch) > 1 || actions[0].canShorten() || actions[0].hasResult()) {
			if refusals++; refusals > checkRounds {
				return reply, sentAt, fmt.Errorf("%w: %w", errBodyRefused, err)
			}
			if s.answersEmptyRequests(refusals, timeout) {
				continue
			}
		}
		refusals = 0
		delay := s.retryDelay(&s.backoff, "settle", err)
		isLate := s.backoff.isExhausted() || s.hasGraceEnded() && s.backoff.rounds() > 0
		if isLate && s.stopping.Err() != nil && s.running.Load() == 0 {
			return reply, sentAt, err
		}
		time.Sleep(delay)
	}
}

// timeout leaves time for another node within the lease. If all nodes are slow, it grows with each round.
func (s *settler) timeout(lease time.Duration) time.Duration {
	timeout := min(s.transport.timeout, max(time.Second, lease/3)*time.Duration(1+min(s.backoff.rounds(), 1000)))
	if end := s.graceEndsAt.Load(); end != nil {
		timeout = min(timeout, max(releaseTimeout, time.Until(*end)))
	}
	return timeout
}

func (s *settler) hasGraceEnded() bool {
	end := s.graceEndsAt.Load()
	return end != nil && time.Now().After(*end)
}
