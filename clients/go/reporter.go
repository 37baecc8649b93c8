package nixie

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	maxPendingReports = 256
	lateReport        = time.Second
)

// ReporterConfig configures a [Reporter]. Its zero value is valid.
type ReporterConfig struct {
	// Name and Version are as in [WorkerConfig].
	Name, Version string
	// Wait is the longest time that a report delays its caller. The default is one second.
	Wait time.Duration
}

// Reporter sends the errors of messages that are consumed over another protocol, so that their dead letters get a cause.
// It logs its own errors, and is safe for concurrent use.
type Reporter struct {
	client        *Client
	name, version string
	wait          time.Duration
	pending       chan struct{}
	isSlow        atomic.Bool
}

// NewReporter returns a reporter, which all consumers of a process should share.
func (c *Client) NewReporter(config ReporterConfig) *Reporter {
	r := &Reporter{client: c, wait: cmp.Or(config.Wait, time.Second), pending: make(chan struct{}, maxPendingReports)}
	r.name, r.version = identity(config.Name, config.Version)
	return r
}

type report struct {
	failure
	MessageID   string `json:"message_id"`
	Worker      string `json:"worker"`
	Version     string `json:"version,omitempty"`
	TimestampMs int64  `json:"timestamp_ms,omitempty"`
	failedAt    time.Time
}

// MarshalJSON adds a timestamp, which selects the attempt. A prompt report needs none, so clock skew cannot mislead it.
func (r report) MarshalJSON() ([]byte, error) {
	if time.Since(r.failedAt) >= lateReport {
		r.TimestampMs = r.failedAt.UnixMilli()
	}
	type fields report
	return json.Marshal(fields(r))
}

// Run calls the job and reports its error. It returns that error, or a recovered panic as an error.
func (r *Reporter) Run(ctx context.Context, queue, messageID string, job func() error) (err error) {
	protect(job, func(result error) { err = result })
	r.Report(ctx, queue, messageID, err)
	return err
}

// Report attaches a non-nil error to the message that has this ID in its protocol, before or after it is dead-lettered.
//
// It returns when Nixie has the error, when ctx ends, or after Wait; retries continue in the background. Once such a wait has run out,
// calls do not wait until Nixie answers promptly again.
func (r *Reporter) Report(ctx context.Context, queue, messageID string, err error) {
	if err == nil {
		return
	}
	warn := func(problem error) {
		r.client.logger.Warn("nixie: an error was not reported", "queue", queue, "message_id", messageID, "error", problem)
	}
	if queue == "" || messageID == "" {
		warn(errors.New("the queue name or the message ID is empty"))
		return
	}
	select {
	case r.pending <- struct{}{}:
	default:
		warn(errors.New("too many reports are waiting for the server"))
		return
	}
	body := report{failure: describe(err), MessageID: messageID, Worker: r.name, Version: r.version, failedAt: time.Now()}
	waiting, done := context.WithCancel(ctx)
	go func() {
		defer done()
		if err := r.client.transport.request(context.WithoutCancel(ctx), http.MethodPost, queuePath(queue, "errors"), body, nil); err != nil {
			warn(err)
		} else if time.Since(body.failedAt) < r.wait {
			r.isSlow.Store(false)
		}
		<-r.pending
	}()
	if !r.isSlow.Load() && sleep(waiting, r.wait) {
		r.isSlow.Store(true)
	}
}
