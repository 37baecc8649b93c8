// The Go worker of bench/library_workers.py. Its arguments and marks are those of bench/python_worker.py.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"syscall"
	"time"

	"nixie.internal/nixie"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, start, queue := context.Background(), time.Now(), fmt.Sprint("jobs-", os.Getpid())
	concurrency, _ := strconv.Atoi(os.Args[2])
	jobs, _ := strconv.Atoi(os.Args[3])
	client, err := nixie.NewClient(nixie.Config{Server: os.Args[1]})
	check(err)
	for first := 0; first < jobs; first += 1000 {
		var batch []nixie.Job
		for number := first; number < min(first+1000, jobs); number++ {
			batch = append(batch, nixie.Job{Payload: number})
		}
		_, err = client.EnqueueBatch(ctx, queue, batch)
		check(err)
	}
	check(client.Work(ctx, queue, func(_ context.Context, message *nixie.Message) error {
		var number int
		check(message.Decode(&number))
		if number == jobs/5 || number == jobs-1 {
			var usage syscall.Rusage
			check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
			fmt.Println("mark", time.Since(start).Seconds(), float64(usage.Utime.Nano()+usage.Stime.Nano())/1e9)
		}
		return nil
	}, nixie.WorkerConfig{Concurrency: concurrency}))
}
