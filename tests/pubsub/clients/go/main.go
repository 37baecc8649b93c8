// A worker for Google's Pub/Sub SDK for Go. ../README.md describes what it must do.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"os"
	"strconv"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"golang.org/x/oauth2"
	"google.golang.org/api/option"
)

const project = "projects/shop"

var shop = os.Args[2]

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func call(path string, query url.Values) bool {
	response := must(http.Get(shop + path + "?" + query.Encode()))
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func create(ctx context.Context, client *pubsub.Client) {
	for _, topic := range []string{"orders", "dead"} {
		must(client.TopicAdminClient.CreateTopic(ctx, &pubsubpb.Topic{Name: project + "/topics/" + topic}))
	}
	must(client.SubscriptionAdminClient.CreateSubscription(ctx, &pubsubpb.Subscription{
		Name:             project + "/subscriptions/billing",
		Topic:            project + "/topics/orders",
		DeadLetterPolicy: &pubsubpb.DeadLetterPolicy{DeadLetterTopic: project + "/topics/dead", MaxDeliveryAttempts: 5},
	}))
	must(client.SubscriptionAdminClient.CreateSubscription(ctx, &pubsubpb.Subscription{
		Name:                      project + "/subscriptions/shipping",
		Topic:                     project + "/topics/orders",
		EnableMessageOrdering:     true,
		EnableExactlyOnceDelivery: true,
	}))
}

func publish(ctx context.Context, client *pubsub.Client, orders int) {
	publisher := client.Publisher("orders")
	publisher.EnableMessageOrdering = true
	publisher.PublishSettings.EnableCompression = true
	publisher.PublishSettings.CompressionBytesThreshold = 1
	var results []*pubsub.PublishResult
	for order := 1; order <= orders; order++ {
		results = append(results, publisher.Publish(ctx, &pubsub.Message{
			Data:        []byte(strconv.Itoa(order)),
			Attributes:  map[string]string{"city": "Zürich"},
			OrderingKey: fmt.Sprint("customer-", order%3),
		}))
	}
	for _, result := range results {
		must(result.Get(ctx))
	}
	publisher.Stop()
}

func bill(_ context.Context, m *pubsub.Message) {
	if call("/bill", url.Values{"order": {string(m.Data)}, "attempt": {strconv.Itoa(*m.DeliveryAttempt)}, "city": {m.Attributes["city"]}}) {
		m.Ack()
	} else {
		m.Nack()
	}
}

func ship(ctx context.Context, m *pubsub.Message) {
	query := url.Values{"order": {string(m.Data)}, "key": {m.OrderingKey}}
	if !call("/ship", query) {
		m.Nack()
	} else if status, _ := m.AckWithResult().Get(ctx); status == pubsub.AcknowledgeStatusSuccess {
		call("/confirmed", query)
	}
}

func main() {
	ctx := context.Background()
	var options []option.ClientOption
	if token := os.Getenv("TOKEN"); token != "" {
		options = append(options, option.WithEndpoint(os.Args[1]),
			option.WithTokenSource(oauth2.StaticTokenSource(&oauth2.Token{AccessToken: token})))
	}
	client := must(pubsub.NewClient(ctx, "shop", options...))
	create(ctx, client)
	publish(ctx, client, must(strconv.Atoi(os.Args[3])))
	ended := make(chan error)
	go func() { ended <- client.Subscriber("billing").Receive(ctx, bill) }()
	go func() { ended <- client.Subscriber("shipping").Receive(ctx, ship) }()
	log.Fatal(<-ended)
}
