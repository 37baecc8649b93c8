// A Watermill service whose handlers, billing and mail, subscribe to one topic and share a poison queue.
//
// Usage: worker AMQP_URL COUNT FIXED_FILE. It publishes COUNT orders. Until FIXED_FILE exists, billing fails all of them, and mail
// the even ones. Each success prints the handler and the order.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// The handlers wait for each other at their first order, so that both have it in flight.
func handler(name, fixedFile string, started *sync.WaitGroup) message.NoPublishHandlerFunc {
	started.Add(1)
	start := sync.OnceFunc(started.Done)
	return func(m *message.Message) error {
		start()
		started.Wait()
		order := must(strconv.Atoi(string(m.Payload)))
		if _, err := os.Stat(fixedFile); err != nil && (name == "billing" || order%2 == 0) {
			return errors.New("database is down")
		}
		fmt.Println(name, order)
		return nil
	}
}

func main() {
	url, count, fixedFile := os.Args[1], must(strconv.Atoi(os.Args[2])), os.Args[3]
	logger := watermill.NopLogger{}
	router := must(message.NewRouter(message.RouterConfig{}, logger))
	poison := must(amqp.NewPublisher(amqp.NewDurableQueueConfig(url), logger))
	router.AddMiddleware(must(middleware.PoisonQueue(poison, "poison")))
	var started sync.WaitGroup
	for _, name := range []string{"billing", "mail"} {
		config := amqp.NewDurablePubSubConfig(url, amqp.GenerateQueueNameTopicNameWithSuffix(name))
		router.AddConsumerHandler(name, "orders", must(amqp.NewSubscriber(config, logger)), handler(name, fixedFile, &started))
	}
	go func() {
		<-router.Running()
		producer := must(amqp.NewPublisher(amqp.NewDurablePubSubConfig(url, nil), logger))
		for order := range count {
			if err := producer.Publish("orders", message.NewMessage(watermill.NewUUID(), []byte(strconv.Itoa(order)))); err != nil {
				log.Fatal(err)
			}
		}
	}()
	log.Fatal(router.Run(context.Background()))
}
