package nixie

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	pollDuration = 2 * time.Second // also the time that an idle worker may need to stop
	// longPollDuration applies if the server has accepted the presence connection, because it can then end a poll on request.
	longPollDuration   = 10 * time.Second
	endPollInterval    = 200 * time.Millisecond
	reclaimTimeoutsMax = 4               // the longest timeout of a reclaim, as a multiple of the client's
	lastReclaimTimeout = 3 * time.Second // in a shutdown
	maxNameBytes       = 128
)

// WorkerConfig configures [Client.Work]. Its zero value is valid.
type WorkerConfig struct {
	// Concurrency is the number of handlers that run at once. The default is 1.
	Concurrency int
	// Lease is the longest time after a crash until a message is delivered again. It is extended while the handler runs.
	// The default is the queue's.
	Lease time.Duration
	// Grace is how long a shutdown waits for running handlers before it cancels them. Their messages return to the queue when they
	// end, or after two more seconds. The default is no limit.
	Grace time.Duration
	// Name appears in the attempt history. The default is NIXIE_WORKER, or HOST:PID.
	Name string
	// Version is that of the application. The default is NIXIE_WORKER_VERSION.
	Version string
	// Middleware wraps the handler.
	Middleware Middleware
}

// worker is one call of Client.Work.
//
//  1. Each slot is free, reserved for a claim in flight, or holds one message from its claim until its outcome is sent. A claimed message
//     can therefore start at once.
//  2. The poller long-polls for the free slots. The settler sends outcomes and extensions in batches, and claims for the slots that they
//     free in the same request. It never long-polls, so an idle slot delays no outcome.
//  3. A claim whose reply is lost keeps its slots until a reclaim has fetched its messages. A claim in flight is never aborted.
type worker struct {
	transport *transport
	logger    *slog.Logger
	queue     string
	handler   Handler
	claim     claimRequest
	presence  *presence

	base        context.Context // has the values of the caller's context, and is never cancelled
	stopping    context.Context
	stop        context.CancelFunc
	graceEndsAt atomic.Pointer[time.Time]
	graceEnded  chan struct{} // closed when the running handlers are to be cancelled
	firstError  atomic.Pointer[error]

	slots     chan struct{}  // has an element for each slot that is not free
	items     chan item      // never blocks, because a slot has at most one extension and one outcome
	unsettled sync.WaitGroup // the poller, each reclaim, and each message until its outcome is sent and logged
	running   atomic.Int64   // messages without an outcome
	hung      atomic.Int64   // handlers that exceeded the time limit and have not returned
}

type claimRequest struct {
	Worker        string `json:"worker"`
	WorkerVersion string `json:"worker_version,omitempty"`
	LeaseSeconds  int64  `json:"lease_seconds,omitempty"`
	Count         int    `json:"count"`
	WaitSeconds   int64  `json:"wait_seconds,omitempty"`
}

type claimReply struct{ Messages []*claimed }

func (r *claimReply) isFromNixie() bool { return r.Messages != nil }

// identity returns the name and version in the attempt history.
func identity(name, version string) (string, string) {
	host, _ := os.Hostname()
	shorten := func(text string) string {
		for runes := []rune(text); len(text) > maxNameBytes; text = string(runes) {
			runes = runes[:len(runes)-1]
		}
		return text
	}
	name = cmp.Or(name, os.Getenv("NIXIE_WORKER"), host+":"+strconv.Itoa(os.Getpid()))
	return shorten(name), shorten(cmp.Or(version, os.Getenv("NIXIE_WORKER_VERSION")))
}

// Work calls the handler for each message of the queue, and retries through outages of any length.
//
// When ctx ends, Work stops claiming, waits for the running handlers, and returns nil. That does not cancel the handlers' contexts.
// An error that retries cannot cure, such as a refused token, starts the same shutdown and is then returned.
func (c *Client) Work(ctx context.Context, queue string, handler Handler, config WorkerConfig) error {
	if err := cmp.Or(checkQueue(queue), checkDuration("Lease", config.Lease), checkDuration("Grace", config.Grace)); err != nil {
		return wrap(err)
	}
	if handler != nil && config.Middleware != nil {
		handler = config.Middleware(handler)
	}
	if handler == nil {
		return errors.New("nixie: the handler is nil")
	}
	if config.Concurrency < 0 {
		return fmt.Errorf("nixie: Concurrency must not be negative, but is %d", config.Concurrency)
	}
	concurrency := max(1, config.Concurrency)
	w := &worker{
		transport:  c.transport,
		logger:     c.logger.With("queue", queue),
		queue:      queue,
		handler:    handler,
		claim:      claimRequest{LeaseSeconds: roundUp(config.Lease)},
		base:       context.WithoutCancel(ctx),
		graceEnded: make(chan struct{}),
		slots:      make(chan struct{}, concurrency),
		items:      make(chan item, 2*concurrency),
	}
	w.claim.Worker, w.claim.WorkerVersion = identity(config.Name, config.Version)
	w.stopping, w.stop = context.WithCancel(ctx)
	w.run(config.Grace)
	if err := w.firstError.Load(); err != nil {
		return wrap(*err)
	}
	return nil
}

func (w *worker) run(grace time.Duration) {
	polling, endPolling := context.WithCancel(w.base)
	working, endWorking := context.WithCancel(w.base)
	w.unsettled.Add(1)
	go func() {
		w.presence = startPresence(working, w.transport)
		w.poll()
		endPolling()
		w.unsettled.Done()
		w.unsettled.Wait()
		endWorking()
	}()
	if grace > 0 {
		context.AfterFunc(w.stopping, func() {
			end := time.Now().Add(grace)
			w.graceEndsAt.Store(&end)
			if sleep(working, grace) {
				sleep(polling, pollDuration+time.Second-grace) // the last poll would claim a released message again
				close(w.graceEnded)
			}
		})
	}
	newSettler(w).run(working)
}

func (w *worker) fail(err error) {
	if w.firstError.CompareAndSwap(nil, &err) {
		w.logger.Error("nixie: the worker is stopping", "error", err)
	}
	w.stop()
}

func (w *worker) poll() {
	backoff := backoff{transport: w.transport}
	for {
		request := w.claim
		if request.Count = w.reserveSlots(); request.Count == 0 {
			return
		}
		wait := pollDuration
		if !w.transport.hasAnswered.Load() {
			wait = 0 // confirms the address at once
		} else if w.presence.isOpen.Load() {
			wait = longPollDuration
		}
		request.WaitSeconds = roundUp(wait)
		claimID := randomID()
		timeout := max(w.transport.timeout, wait+w.transport.timeout) // the sum can overflow
		polling, endPolling := context.WithCancel(w.base)
		cancelEnd := context.AfterFunc(w.stopping, func() {
			if wait == longPollDuration {
				w.endPoll(polling)
			}
		})
		messages, err := w.sendClaim(claimID, request, timeout)
		cancelEnd()
		endPolling()
		switch {
		case err == nil:
			backoff.failures = 0
		case errors.Is(err, ErrUnavailable) || statusOf(err) == http.StatusConflict: // such as another consumer's exclusive access
			sleep(w.stopping, w.retryDelay(&backoff, "claim", err))
			messages = w.reclaim(claimID, request.Count)
		default:
			w.fail(err)
		}
		w.accept(messages, request.Count)
	}
}

func (w *worker) sendClaim(claimID string, request claimRequest, timeout time.Duration) ([]*claimed, error) {
	header := http.Header{"Nixie-Claim": {claimID}}
	var reply claimReply
	if err := w.transport.attempt(w.base, http.MethodPost, queuePath(w.queue, "claim"), header, request, &reply, timeout); err != nil {
		return nil, err
	}
	if !fit(reply.Messages, request.Count) {
		return nil, errNotNixie
	}
	return reply.Messages, nil
}

// reclaim returns the messages of a claim whose reply was lost. In a shutdown, it tries each node once. The reply may be too large
// for the timeout on a slow link, so each timeout extends the next.
func (w *worker) reclaim(claimID string, slots int) []*claimed {
	backoff := backoff{transport: w.transport}
	header, request := http.Header{"Nixie-Reclaim": {claimID}}, settleRequest{Items: []action{}}
	timeout := w.transport.timeout
	for lastTries := len(w.transport.nodes); lastTries > 0; {
		if w.stopping.Err() != nil {
			timeout = min(timeout, lastReclaimTimeout)
			lastTries--
		}
		var reply settleReply
		sentAt := time.Now()
		err := w.transport.attempt(w.base, http.MethodPost, queuePath(w.queue, "settle"), header, request, &reply, timeout)
		if err == nil && fit(reply.Messages, slots) {
			return reply.Messages
		}
		if !errors.Is(err, ErrUnavailable) { // the queue was deleted, or the next claim meets the same error
			break
		}
		if time.Since(sentAt) >= timeout {
			timeout = min(timeout+w.transport.timeout, reclaimTimeoutsMax*w.transport.timeout)
		}
		sleep(w.stopping, w.retryDelay(&backoff, "reclaim", err))
	}
	return nil
}

// inBackground runs a task that must not delay the settler. A shutdown waits for it.
func (w *worker) inBackground(task func()) {
	w.unsettled.Add(1)
	go func() {
		defer w.unsettled.Done()
		task()
	}()
}

// endPoll repeats its request until the poll has returned, because it may overtake the poll.
func (w *worker) endPoll(polling context.Context) {
	for ok := true; ok; ok = sleep(polling, endPollInterval) {
		_ = w.transport.attempt(polling, http.MethodDelete, queuePath(w.queue, "polls"), nil, nil, nil, w.transport.timeout)
	}
}

// fit reports whether a reply's messages can start. Freeing more slots than were taken would block forever.
func fit(messages []*claimed, slots int) bool {
	return len(messages) <= slots && !slices.Contains(messages, nil)
}

// reserveSlots waits for a free slot and takes all that are free. It returns 0 in a shutdown.
func (w *worker) reserveSlots() int {
	select {
	case w.slots <- struct{}{}:
	case <-w.stopping.Done():
	}
	if w.stopping.Err() != nil {
		return 0
	}
	count := 1
	for ; count < maxBatch && len(w.slots) < cap(w.slots); count++ {
		w.slots <- struct{}{}
	}
	return count
}

// accept starts the messages, and frees the remaining slots.
func (w *worker) accept(messages []*claimed, slots int) {
	w.unsettled.Add(len(messages))
	w.running.Add(int64(len(messages)))
	for _, message := range messages {
		go w.process(message)
	}
	for range slots - len(messages) {
		<-w.slots
	}
}

func (w *worker) retryDelay(backoff *backoff, action string, err error) time.Duration {
	level := slog.LevelDebug
	if backoff.noteError(err) {
		level = slog.LevelWarn
	}
	w.logger.Log(w.base, level, "nixie: cannot "+action+" messages, retrying", "error", err)
	return backoff.next(err)
}
