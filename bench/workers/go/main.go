// The Go worker of bench/library_workers.py.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"nixie.internal/nixie"
)

func handle(_ context.Context, message *nixie.Message) error {
	var number int
	err := message.Decode(&number)
	if number == 0 {
		fmt.Println()
	}
	return err
}

func main() {
	concurrency, _ := strconv.Atoi(os.Args[3])
	client, err := nixie.NewClient(nixie.Config{Server: os.Args[1]})
	if err == nil {
		err = client.Work(context.Background(), os.Args[2], handle, nixie.WorkerConfig{Concurrency: concurrency})
	}
	log.Fatal(err)
}
