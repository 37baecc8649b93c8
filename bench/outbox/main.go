// The programs of bench/outbox_source.py: River's schema and worker, Nixie's worker, and a bare loop that drains an outbox.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"nixie.internal/nixie"
)

const batchRows = 1000

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// drain selects and deletes the same batches as the source, and does nothing with them.
func drain(url string) {
	connection := must(pgx.Connect(ctx, url))
	for {
		rows := must(connection.Query(ctx, "SELECT id, uuid, created_at, queue, message FROM nixie_outbox ORDER BY id LIMIT $1", batchRows))
		var ids []int64
		for rows.Next() {
			var id int64
			check(rows.Scan(&id, nil, nil, nil, nil))
			ids = append(ids, id)
		}
		check(rows.Err())
		if len(ids) == 0 {
			return
		}
		must(connection.Exec(ctx, "DELETE FROM nixie_outbox WHERE id = ANY ($1)", ids))
	}
}

type arguments struct {
	Text string `json:"text"`
}

func (arguments) Kind() string { return "job" }

// counter prints a line when the expected number of jobs has run.
func counter(jobs int) func() {
	var done atomic.Int64
	return func() {
		if done.Add(1) == int64(jobs) {
			fmt.Println()
		}
	}
}

func workWithRiver(url string, concurrency int, count func()) {
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[arguments]) error {
		count()
		return nil
	}))
	// With its default of 100 ms between fetches, River would run at most ten times its concurrency per second.
	client := must(river.NewClient(riverpgxv5.New(must(pgxpool.New(ctx, url))), &river.Config{
		Workers:       workers,
		Queues:        map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: concurrency}},
		FetchCooldown: time.Millisecond,
		Logger:        slog.New(slog.DiscardHandler),
	}))
	check(client.Start(ctx))
	<-client.Stopped()
}

func workWithNixie(server string, concurrency int, count func()) {
	handle := func(_ context.Context, message *nixie.Message) error {
		count()
		return message.Decode(&arguments{})
	}
	check(must(nixie.NewClient(nixie.Config{Server: server})).Work(ctx, "jobs", handle, nixie.WorkerConfig{Concurrency: concurrency}))
}

func main() {
	address := os.Args[2]
	number := func(index int) int { return must(strconv.Atoi(os.Args[index])) }
	switch os.Args[1] {
	case "drain":
		drain(address)
	case "migrate":
		must(must(rivermigrate.New(riverpgxv5.New(must(pgxpool.New(ctx, address))), nil)).Migrate(ctx, rivermigrate.DirectionUp, nil))
	case "river":
		workWithRiver(address, number(3), counter(number(4)))
	case "nixie":
		workWithNixie(address, number(3), counter(number(4)))
	}
}
