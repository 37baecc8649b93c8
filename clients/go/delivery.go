package nixie

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	maxHungHandlers = 32              // or the concurrency, if that is higher
	cancelWait      = 2 * time.Second // for a cancelled handler to return
	timeLimitWait   = time.Second     // ends that wait after the time limit, within the server's grace of 2 seconds
)

// action is an item of a settle request.
type action struct {
	ID     int64  `json:"id"`
	Lease  string `json:"lease"`
	Action string `json:"action"`
	failure
	handlerResult
	Permanent    bool  `json:"permanent,omitempty"`
	DelaySeconds int64 `json:"delay_seconds,omitempty"`
	Unstarted    bool  `json:"unstarted,omitempty"` // the handler was never called, so the delivery counts against no limit
	LeaseSeconds int64 `json:"lease_seconds,omitempty"`
	Stopping     bool  `json:"stopping,omitempty"`

	attempt int
	err     error // of a failure
}

// loggedError gives a log handler the error of a job, with a text that is bounded and safe to read.
type loggedError struct {
	text  string
	cause error
}

func (e loggedError) Error() string { return e.text }
func (e loggedError) Unwrap() error { return e.cause }

func (a *action) logAttributes() []any {
	attributes := []any{"id", a.ID, "attempt", a.attempt}
	if a.err != nil {
		attributes = append(attributes, "class", a.Class, "error", loggedError{a.Error, a.err})
	}
	if a.Detail != "" {
		attributes = append(attributes, "stack", withoutDeclaration(a.Detail))
	}
	return attributes
}

var release = action{Action: "release"}

// delivery supervises one handler from the claim to the outcome. Only goroutine and outcome are shared with that handler's goroutine.
type delivery struct {
	*worker
	message   *claimed
	lease     time.Duration
	claimedAt time.Time
	cancel    context.CancelCauseFunc
	goroutine atomic.Value // the result of goroutineHeader
	outcome   chan action

	limit       time.Duration // 0 for none
	extendAt    time.Time     // zero while an extension is in flight, and once the server has refused one
	expiresAt   time.Time     // zero once the lease counts as lost
	extension   chan result
	isAnnounced bool // the latest extension had the flag Stopping

	fixedOutcome *action // set by interrupt
	abandonAt    time.Time
}

func (w *worker) process(message *claimed) {
	d := &delivery{worker: w, message: message, lease: message.leaseDuration(), claimedAt: time.Now()}
	outcome := action{Action: "release", Unstarted: true}
	if w.stopping.Err() == nil {
		outcome = d.supervise()
	}
	w.running.Add(-1)
	d.submit(outcome, nil)
}

func (d *delivery) submit(a action, reply chan result) {
	a.ID, a.Lease, a.attempt = d.message.ID, d.message.Lease, d.message.Attempt
	d.items <- item{action: a, logged: a, lease: d.lease, reply: reply, holdsSlot: reply == nil}
}

func (d *delivery) supervise() action {
	ctx, cancel := context.WithCancelCause(d.base)
	defer cancel(nil)
	d.cancel, d.outcome = cancel, make(chan action, 1)
	d.limit = time.Duration(d.message.MaxAttemptSeconds) * time.Second
	d.renew(d.claimedAt)
	go d.handle(ctx)

	stopping, graceEnded := d.stopping.Done(), d.graceEnded
	for {
		timer := time.NewTimer(d.untilNextDeadline())
		select {
		case outcome := <-d.outcome:
			timer.Stop()
			return *cmp.Or(d.fixedOutcome, &outcome)
		case <-graceEnded:
			graceEnded = nil
			d.interrupt(ErrShutdown, release)
		case <-stopping:
			stopping = nil
		case result := <-d.extension:
			d.applyExtension(result)
		case <-timer.C:
		}
		timer.Stop()
		if d.fixedOutcome == nil && d.limit > 0 && time.Since(d.claimedAt) >= d.limit && len(d.outcome) == 0 {
			d.timeOut()
		}
		if d.fixedOutcome != nil && !time.Now().Before(d.abandonAt) {
			return d.abandon()
		}
		d.keepLease()
	}
}

func (d *delivery) handle(ctx context.Context) {
	d.goroutine.Store(goroutineHeader())
	var postponed *PostponeError
	var isPermanent bool
	var returned atomic.Pointer[handlerResult]
	protect(func() error {
		err := d.handler(context.WithValue(ctx, resultKey{}, &returned), d.message.message())
		isPermanent = !errors.As(err, &postponed) && errors.Is(err, ErrPermanent) // these call the application's methods
		return err
	}, func(err error) {
		switch {
		case err == nil && ctx.Err() == nil:
			success := action{Action: "succeed"}
			if stored := returned.Load(); stored != nil {
				success.handlerResult = *stored
			}
			d.outcome <- success
		case postponed != nil:
			d.outcome <- action{Action: "release", DelaySeconds: roundUp(postponed.delay)}
		case ctx.Err() != nil: // the handler may have stopped early, and its error is not the message's fault
			d.outcome <- release
		default:
			d.outcome <- d.failWith(err, describe(err), isPermanent)
		}
	})
}

func (d *delivery) failWith(err error, f failure, isPermanent bool) action {
	outcome := action{ID: d.message.ID, Action: "fail", failure: f, Permanent: isPermanent, attempt: d.message.Attempt, err: err}
	d.logger.Warn("nixie: the attempt failed", outcome.logAttributes()...)
	return outcome
}

func (d *delivery) untilNextDeadline() time.Duration {
	wait := d.lease
	if d.limit > 0 && d.fixedOutcome == nil {
		wait = min(wait, d.limit-time.Since(d.claimedAt))
	}
	for _, deadline := range []time.Time{d.extendAt, d.expiresAt, d.abandonAt} {
		if !deadline.IsZero() {
			wait = min(wait, time.Until(deadline))
		}
	}
	return wait
}

func (d *delivery) renew(now time.Time) {
	d.extendAt, d.expiresAt = now.Add(d.lease/3), now.Add(d.lease)
}

// keepLease also extends at the start of a shutdown. If the process is then killed, the lease expires without a failure.
func (d *delivery) keepLease() {
	now, isStopping := time.Now(), d.stopping.Err() != nil
	if !d.expiresAt.IsZero() && !now.Before(d.expiresAt) {
		d.loseLease("no extension was confirmed in time")
	}
	if !d.extendAt.IsZero() && (!now.Before(d.extendAt) || isStopping && !d.isAnnounced) {
		d.extendAt, d.isAnnounced, d.extension = time.Time{}, isStopping, make(chan result, 1)
		d.submit(action{Action: "extend", LeaseSeconds: roundUp(d.lease), Stopping: isStopping}, d.extension)
	}
}

func (d *delivery) applyExtension(r result) {
	switch {
	case r.Error == nil:
		d.limit = time.Duration(r.MaxAttemptSeconds) * time.Second
		d.renew(r.sentAt)
	case r.Error.Status >= 500:
		d.extendAt = r.sentAt.Add(min(time.Second, d.lease/3))
	default:
		d.loseLease(r.Error.Title)
	}
}

func (d *delivery) loseLease(reason string) {
	d.logger.Warn("nixie: the lease was lost", "id", d.message.ID, "reason", reason)
	d.expiresAt = time.Time{}
	d.cancel(ErrLeaseLost)
}

// timeOut reads the handler's stack before the cancellation, so that the cause names the function that hung.
func (d *delivery) timeOut() {
	header, hasStarted := d.goroutine.Load().([]byte)
	f := failure{Class: "attempt_timeout", Error: fmt.Sprintf("%v of %d s", ErrTimeLimit, roundUp(d.limit))}
	if hasStarted {
		f.Detail = stackOf(header)
	}
	d.interrupt(ErrTimeLimit, d.failWith(ErrTimeLimit, f, false))
}

// interrupt cancels the handler, and fixes the outcome. That is sent when the handler returns, or at abandonAt.
func (d *delivery) interrupt(cause error, outcome action) {
	if d.fixedOutcome != nil {
		return
	}
	wait := cancelWait
	if d.limit > 0 {
		wait = min(wait, d.limit+timeLimitWait-time.Since(d.claimedAt))
	}
	d.fixedOutcome, d.abandonAt = &outcome, time.Now().Add(wait)
	d.cancel(cause)
}

// abandon ends the wait for an interrupted handler. After a timeout, it counts as hung until it returns.
func (d *delivery) abandon() action {
	if d.fixedOutcome.Action == release.Action {
		return release
	}
	if hung := d.hung.Add(1); hung > int64(max(maxHungHandlers, cap(d.slots))) {
		d.fail(fmt.Errorf("%d handlers are hung; restart the process to free them", hung))
	}
	go func() {
		<-d.outcome
		d.hung.Add(-1)
	}()
	return *d.fixedOutcome
}
