// The Go library's side of the contract in ../../README.md.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"nixie.internal/nixie"
)

type object = map[string]any

// PaymentError prints its stack for %+v, as the errors of github.com/pkg/errors do.
type PaymentError struct{ text, stack string }

func (e *PaymentError) Error() string { return e.text }

func (e *PaymentError) Format(state fmt.State, _ rune) {
	fmt.Fprint(state, e.text)
	if state.Flag('+') {
		fmt.Fprint(state, "\n", e.stack)
	}
}

func emit(line object) {
	data, _ := json.Marshal(line)
	os.Stdout.Write(append(data, '\n'))
}

func charge(text string) error {
	return &PaymentError{text, string(debug.Stack())}
}

func hold(name string) {
	for _, err := os.Stat(name); err != nil; _, err = os.Stat(name) {
		time.Sleep(20 * time.Millisecond)
	}
}

func handle(ctx context.Context, m *nixie.Message) error {
	event := object{"event": "start", "id": m.ID, "queue": m.Queue, "attempt": m.Attempt, "key": nil, "headers": object{}}
	if event["hex"] = hex.EncodeToString(m.Payload); m.Key != "" {
		event["key"] = m.Key
	}
	if m.Headers != nil {
		event["headers"] = m.Headers
	}
	emit(event)
	switch job, argument, _ := strings.Cut(string(m.Payload), " "); job {
	case "fail":
		return charge("card declined")
	case "huge":
		return charge(strings.Repeat("é", 4_500_000))
	case "permanent":
		return nixie.Permanent(charge("card declined"))
	case "postpone":
		if delay, _ := time.ParseDuration(argument + "s"); m.Attempt == 1 {
			return nixie.Postpone(delay)
		}
	case "gate":
		hold(argument)
	case "limits":
		emit(object{"event": "limits", "retry_count": m.RetryCount, "max_retries": m.MaxRetries})
		return charge("card declined")
	case "block": // no goroutine can block the others
		return exec.Command("sh", "-c", "kill -STOP $PPID; sleep "+argument+"; kill -CONT $PPID").Run()
	case "watch":
		<-ctx.Done()
		emit(object{"event": "cancelled", "id": m.ID, "cause": context.Cause(ctx).Error()})
		return ctx.Err()
	case "rollback":
		<-ctx.Done()
		emit(object{"event": "cancelled", "id": m.ID})
		length, ending, _ := strings.Cut(argument, " ")
		duration, _ := time.ParseDuration(length + "s")
		time.Sleep(duration)
		emit(object{"event": "end", "id": m.ID})
		if ending == "fail" {
			return charge("card declined")
		}
	case "go":
		return misbehave(argument, m)
	}
	return nil
}

type panicking struct{}

func (panicking) MarshalJSON() ([]byte, error) { panic("no JSON form") }

func handleWithResult(ctx context.Context, m *nixie.Message) (result any, err error) {
	words := strings.Split(string(m.Payload), " ")
	if err := handle(ctx, m); err != nil || words[0] != "return" {
		return nil, err
	}
	switch words[1] {
	case "json":
		err = json.Unmarshal([]byte(words[2]), &result)
		return result, err
	case "hex":
		return hex.DecodeString(words[2])
	case "size":
		size, err := strconv.Atoi(words[2])
		return strings.Repeat("é", size/2) + strings.Repeat("x", size%2), err
	case "not-unicode":
		return "\xff", nil
	case "throwing":
		return panicking{}, nil
	}
	cycle := object{}
	cycle["self"] = cycle
	return cycle, nil
}

func trace(next nixie.Handler) nixie.Handler {
	return func(ctx context.Context, m *nixie.Message) error {
		if string(m.Payload) == "reject" {
			return nixie.Permanent(errors.New("rejected by the middleware"))
		}
		err := next(ctx, m)
		emit(object{"event": "middleware", "id": m.ID, "failed": err != nil})
		return err
	}
}

// recorder is the transport of a caller's own HTTP client.
type recorder struct{}

func (recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	emit(object{"event": "request", "path": request.URL.Path})
	return new(http.Transport).RoundTrip(request.Clone(request.Context()))
}

// misbehave has the failures that only Go has.
func misbehave(kind string, m *nixie.Message) error {
	switch kind {
	case "panic":
		panic("no exchange rate")
	case "nil-panic":
		panic(nil)
	case "goexit":
		runtime.Goexit()
	case "typed-nil":
		return (*os.PathError)(nil)
	case "no-pointer":
		return (&nixie.Message{Payload: []byte("1")}).Decode(0)
	case "sentinel":
		return fmt.Errorf("no such order: %w", nixie.ErrPermanent)
	case "wrapped":
		return fmt.Errorf("checkout: %w", errors.Join(os.ErrClosed, charge("card declined")))
	case "wrapped-postponement":
		return fmt.Errorf("throttled: %w", nixie.Postpone(time.Hour))
	}
	return m.Decode(new(any))
}

type job struct {
	Text, Hex, UID *string
	JSON           any
	Key            string
	Headers        object
	Priority       int
	Delay, TTL     float64
	MaxRetries     int    `json:"max_retries"`
	IdempotencyKey string `json:"idempotency_key"`
}

type request struct {
	Call, Server, Token, CACert, Queue, Text, Name, Version string
	UID                                                     string
	Timeout, Retry, Wait, Lease, Grace                      float64
	Concurrency                                             int
	ID                                                      int64
	MessageID                                               string `json:"message_id"`
	Job                                                     job
	Queues                                                  []string
	Middleware, Results                                     bool
	OwnClient                                               bool `json:"own_client"`
	Jobs                                                    []job
}

func seconds(value float64) time.Duration {
	return time.Duration(value * float64(time.Second))
}

func (j job) convert() nixie.Job {
	payload := j.JSON
	if j.Text != nil {
		payload = *j.Text
	} else if j.Hex != nil {
		payload, _ = hex.DecodeString(*j.Hex)
	}
	converted := nixie.Job{Payload: payload, Key: j.Key, Headers: j.Headers, Priority: j.Priority, Delay: seconds(j.Delay), TTL: seconds(j.TTL),
		MaxRetries: j.MaxRetries, IdempotencyKey: j.IdempotencyKey}
	if j.UID != nil {
		return converted.WithUID(*j.UID)
	}
	return converted
}

var (
	client   *nixie.Client
	reporter *nixie.Reporter
)

func call(ctx context.Context, r request) (_ any, err error) {
	switch r.Call {
	case "connect":
		config := nixie.Config{Server: r.Server, Token: r.Token, CACert: r.CACert, Timeout: seconds(r.Timeout), RetryFor: seconds(r.Retry)}
		if r.OwnClient {
			config.HTTPClient = &http.Client{Transport: recorder{}, Timeout: time.Nanosecond}
		}
		client, err = nixie.NewClient(config)
	case "enqueue":
		result, err := client.Enqueue(ctx, r.Queue, r.Job.convert())
		return []any{result.ID, result.Duplicate}, err
	case "batch":
		jobs, pairs := []nixie.Job{}, []any{}
		for _, job := range r.Jobs {
			jobs = append(jobs, job.convert())
		}
		results, err := client.EnqueueBatch(ctx, r.Queue, jobs)
		for _, result := range results {
			pairs = append(pairs, []any{result.ID, result.Duplicate})
		}
		return pairs, err
	case "cancel":
		return client.Cancel(ctx, r.Queue, r.ID)
	case "state":
		state, err := client.State(ctx, r.ID)
		if state == nil {
			return nil, err
		} else if state.LastError == "" {
			return []any{state.Queue, state.Status, state.RetryCount, nil}, nil
		}
		return []any{state.Queue, state.Status, state.RetryCount, state.LastError}, nil
	case "outcome":
		o, err := client.Outcome(ctx, r.Queue, r.UID, seconds(r.Wait))
		members := object{"id": o.ID, "state": o.State, "done": o.Done, "result_omitted": o.ResultOmitted, "error": o.Error,
			"error_class": o.ErrorClass, "error_detail": o.ErrorDetail}
		if maps.DeleteFunc(members, func(_ string, value any) bool { return value == "" }); o.Result != nil {
			members["result"] = string(o.Result)
		}
		if o.OutboxBehind {
			members["outbox_behind"] = true
		}
		return members, err
	case "cancel_uid":
		return client.CancelByUID(ctx, r.Queue, r.UID)
	case "report":
		if reporter == nil {
			reporter = client.NewReporter(nixie.ReporterConfig{Wait: seconds(r.Wait)})
		}
		reporter.Report(ctx, r.Queue, r.MessageID, charge("card declined"))
	case "handle":
		err = handle(ctx, &nixie.Message{ID: 1, Queue: "test", Attempt: 1, Payload: []byte(r.Text)})
	case "work":
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
		defer stop()
		config := nixie.WorkerConfig{Concurrency: r.Concurrency, Lease: seconds(r.Lease), Grace: seconds(r.Grace), Name: r.Name, Version: r.Version}
		if r.Middleware {
			config.Middleware = trace
		}
		if r.Results {
			return nil, client.WorkWithResults(ctx, r.Queue, handleWithResult, config)
		}
		err = client.Work(ctx, r.Queue, handle, config)
	case "work_together":
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
		defer stop()
		results := make(chan error)
		for _, queue := range r.Queues {
			go func() {
				results <- client.Work(ctx, queue, handle, nixie.WorkerConfig{Concurrency: 2, Lease: time.Hour})
			}()
		}
		for range r.Queues {
			err = errors.Join(err, <-results)
		}
	}
	return nil, err
}

func main() {
	for requests := json.NewDecoder(os.Stdin); ; {
		var r request
		if requests.Decode(&r) != nil {
			return
		}
		var refusal *nixie.APIError
		switch result, err := call(context.Background(), r); {
		case err == nil:
			emit(object{"result": result})
		case errors.Is(err, nixie.ErrUnavailable):
			emit(object{"error": err.Error(), "kind": "unavailable"})
		case errors.Is(err, nixie.ErrMessageNotFound) && errors.As(err, &refusal):
			emit(object{"error": err.Error(), "kind": "not_found", "status": refusal.Status})
		case errors.As(err, &refusal):
			emit(object{"error": err.Error(), "kind": "refused", "status": refusal.Status})
		default:
			emit(object{"error": err.Error(), "kind": "other"})
		}
		if strings.HasPrefix(r.Call, "work") {
			return
		}
	}
}
