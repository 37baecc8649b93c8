// The application that the recipes of docs/workers/go.md call.

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"
)

func handle(body []byte) error {
	fmt.Printf("start %s\n", body)
	switch string(body) {
	case "invalid":
		return fmt.Errorf("not an order: %w", json.Unmarshal(body, new(any)))
	case "broken":
		return os.ErrClosed
	case "nil":
		panic(nil)
	case "failing":
		charge()
	case "slow":
		for _, err := os.Stat("gate"); err != nil; _, err = os.Stat("gate") {
			time.Sleep(10 * time.Millisecond)
		}
	}
	fmt.Printf("done %s\n", body)
	return nil
}

func charge() {
	panic("no exchange rate")
}
