// One worker for several kinds of job.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
	"nixie.internal/nixie"
)

type job struct {
	Kind  string `json:"kind"`
	Email string `json:"email,omitempty"`
}

type shop struct{ client *nixie.Client }

func (s shop) placeOrder(ctx context.Context, order job, id int64) error {
	// With the kind as the key, `protect` recognizes an outage of one kind of job.
	// With the idempotency key, a repeated attempt enqueues no second receipt.
	_, err := s.client.Enqueue(ctx, "shop", nixie.Job{
		Payload: job{"receipt", order.Email}, Key: "receipt", Headers: traceHeaders(ctx), IdempotencyKey: fmt.Sprint("receipt-", id)})
	return err
}

func sendReceipt(receipt job) error {
	if receipt.Email == "" {
		return nixie.Permanent(errors.New("the order has no email address"))
	}
	fmt.Println("receipt to", receipt.Email)
	return nil
}

func (s shop) handle(ctx context.Context, message *nixie.Message) error {
	var j job
	if err := message.Decode(&j); err != nil {
		return err
	}
	switch j.Kind {
	case "order":
		return s.placeOrder(ctx, j, message.ID)
	case "receipt":
		return sendReceipt(j)
	case "restock":
		return nixie.Postpone(time.Hour) // the supplier is closed
	}
	return fmt.Errorf("unknown kind of job: %s", j.Kind) // not permanent, because a newer worker may know it
}

func main() {
	exporter, err := stdouttrace.New()
	if err != nil {
		log.Fatal(err)
	}
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithSyncer(exporter)))
	otel.SetTextMapPropagator(propagation.TraceContext{})

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	context.AfterFunc(ctx, stop) // a second signal ends the process
	client, err := nixie.NewClient(nixie.Config{})
	if err == nil {
		err = client.Work(ctx, "shop", shop{client}.handle, nixie.WorkerConfig{Concurrency: 4, Middleware: traced})
	}
	if err != nil {
		log.Fatal(err)
	}
}
