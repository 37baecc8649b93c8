// The consumer with the Go library. The ledger decides the outcome of each attempt.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"nixie.internal/nixie"
)

type order struct{ ID, Currency, Shipping string }

// CurrencyError prints its stack for %+v, as the errors of github.com/pkg/errors do.
type CurrencyError struct{ currency, stack string }

func (e *CurrencyError) Error() string { return "unsupported currency " + e.currency }

func (e *CurrencyError) Format(state fmt.State, _ rune) {
	fmt.Fprint(state, e.Error())
	if state.Flag('+') {
		fmt.Fprint(state, "\n", e.stack)
	}
}

func convert(o order) error {
	return &CurrencyError{o.Currency, string(debug.Stack())}
}

func ship(o order) {
	panic("ShippingError: unsupported shipping " + o.Shipping)
}

// handle ignores its context, so a hang lasts.
func handle(_ context.Context, message *nixie.Message) error {
	var o order
	if err := message.Decode(&o); err != nil {
		return err
	}
	response, err := http.Get(fmt.Sprintf("%s/attempt?id=%s&version=%s&pid=%s%d",
		os.Getenv("LEDGER_URL"), o.ID, os.Getenv("NIXIE_WORKER_VERSION"), os.Getenv("CONTAINER"), os.Getpid()))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	outcome, err := io.ReadAll(response.Body)
	switch string(outcome) {
	case "crash":
		os.Exit(137)
	case "timeout":
		return errors.New("the payment service did not respond")
	case "currency":
		return convert(o)
	case "shipping":
		ship(o)
	}
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := nixie.NewClient(nixie.Config{})
	if err == nil {
		err = client.Work(ctx, "orders", handle, nixie.WorkerConfig{Concurrency: 8})
	}
	if err != nil {
		log.Fatal(err)
	}
}
