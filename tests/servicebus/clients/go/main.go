// A program for Microsoft's Service Bus SDK for Go. ../README.md describes what it must do.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	sb "github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"
)

var (
	mode, connectionString, shop = os.Args[1], os.Args[2], os.Args[3]
	ctx                          = context.Background()
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func connect(text string, retries int32) *sb.Client {
	retry := sb.RetryOptions{MaxRetries: retries, RetryDelay: 50 * time.Millisecond, MaxRetryDelay: 50 * time.Millisecond}
	options := &sb.ClientOptions{RetryOptions: retry}
	if !strings.Contains(text, "UseDevelopmentEmulator") {
		options.TLSConfig = &tls.Config{ServerName: "127.0.0.1"} // by default, the name includes the port
	}
	return must(sb.NewClientFromConnectionString(text, options))
}

func call(format string, values ...any) bool {
	response := must(http.Get(shop + fmt.Sprintf(format, values...)))
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func report(values ...any) {
	fmt.Print("> ", fmt.Sprintln(values...))
}

func bodies(messages ...*sb.ReceivedMessage) string {
	var texts []string
	for _, message := range messages {
		texts = append(texts, string(message.Body))
	}
	return strings.Join(texts, " ")
}

func codeOf(err error) any {
	var known *sb.Error
	if errors.As(err, &known) {
		return known.Code
	}
	return err
}

type source interface {
	ReceiveMessages(context.Context, int, *sb.ReceiveMessagesOptions) ([]*sb.ReceivedMessage, error)
}

func receive(receiver source, count int) (messages []*sb.ReceivedMessage) {
	for len(messages) < count {
		messages = append(messages, must(receiver.ReceiveMessages(ctx, count-len(messages), nil))...)
	}
	return messages
}

func work() {
	client := connect(connectionString, 1000)
	sender := must(client.NewSender("orders", nil))
	for order := 1; order <= 12; order++ {
		check(sender.SendMessage(ctx, &sb.Message{Body: []byte(strconv.Itoa(order))}, nil))
	}
	receiver := must(client.NewReceiverForQueue("orders", nil))
	for {
		messages, err := receiver.ReceiveMessages(ctx, 1, nil)
		for _, message := range messages {
			if call("/bill?order=%s&attempt=%d", message.Body, message.DeliveryCount) {
				// After a broken connection, the SDK retries on the old link for most of a minute, whatever its options say.
				limited, cancel := context.WithTimeout(ctx, 3*time.Second)
				err = receiver.CompleteMessage(limited, message, nil)
				cancel()
			} else {
				err = receiver.AbandonMessage(ctx, message, nil)
			}
		}
		if err != nil {
			log.Print(err)
		}
	}
}

func receiveWithDefaults() {
	receiver := must(must(sb.NewClientFromConnectionString(connectionString, nil)).NewReceiverForQueue("orders", nil))
	for {
		for _, message := range must(receiver.ReceiveMessages(ctx, 1, nil)) {
			check(receiver.CompleteMessage(ctx, message, nil))
		}
	}
}

func pointer[T any](value T) *T {
	return &value
}

func createEntities(manager *admin.Client) {
	properties := admin.QueueProperties{LockDuration: pointer("PT5M"), MaxDeliveryCount: pointer[int32](3)}
	properties = must(manager.CreateQueue(ctx, "tour", &admin.CreateQueueOptions{Properties: &properties})).QueueProperties
	*properties.MaxDeliveryCount = 5
	must(manager.UpdateQueue(ctx, "tour", properties, nil))
	report("updated queue:", *must(manager.GetQueue(ctx, "tour", nil)).MaxDeliveryCount)
	var refusal *azcore.ResponseError
	if _, err := manager.CreateQueue(ctx, "tour", nil); errors.As(err, &refusal) {
		report("existing queue:", refusal.StatusCode)
	}
	must(manager.CreateQueue(ctx, "carts", &admin.CreateQueueOptions{Properties: &admin.QueueProperties{RequiresSession: pointer(true)}}))
	must(manager.CreateTopic(ctx, "events", nil))
	must(manager.CreateSubscription(ctx, "events", "all", nil))
	must(manager.CreateSubscription(ctx, "events", "large", nil))
	must(manager.DeleteRule(ctx, "events", "large", "$Default", nil))
	must(manager.CreateRule(ctx, "events", "large", &admin.CreateRuleOptions{
		Name:   pointer("large"),
		Filter: &admin.SQLFilter{Expression: "amount > @limit", Parameters: map[string]any{"@limit": 100}},
		Action: &admin.SQLAction{Expression: "SET lane = 'express'"},
	}))
	vip := pointer("vip")
	must(manager.CreateRule(ctx, "events", "large", &admin.CreateRuleOptions{Name: vip, Filter: &admin.CorrelationFilter{Subject: vip}}))
	rules := must(manager.NewListRulesPager("events", "large", nil).NextPage(ctx)).Rules
	report("rules:", rules[0].Name, rules[1].Name)
	filter := rules[0].Filter.(*admin.SQLFilter)
	report("rule:", filter.Expression, filter.Parameters["@limit"])
}

func queueNames(manager *admin.Client) string {
	var names []string
	for pager := manager.NewListQueuesPager(nil); pager.More(); {
		for _, queue := range must(pager.NextPage(ctx)).Queues {
			names = append(names, queue.QueueName)
		}
	}
	return strings.Join(names, " ")
}

func inspectEntities(manager *admin.Client) {
	report("active messages:", must(manager.GetQueueRuntimeProperties(ctx, "carts", nil)).ActiveMessageCount)
	report("queues:", queueNames(manager))
	must(manager.DeleteQueue(ctx, "carts", nil))
	report("queues after delete:", queueNames(manager))
}

func sendAndPeek(client *sb.Client) {
	sender, receiver := must(client.NewSender("tour", nil)), must(client.NewReceiverForQueue("tour", nil))
	batch := must(sender.NewMessageBatch(ctx, nil))
	for _, body := range []byte("abcd") {
		check(batch.AddMessage(&sb.Message{Body: []byte{body}, ApplicationProperties: map[string]any{"city": "Zürich"}}, nil))
	}
	check(sender.SendMessageBatch(ctx, batch, nil))
	numbers := must(sender.ScheduleMessages(ctx, []*sb.Message{{Body: []byte("later")}}, time.Now().Add(time.Hour), nil))
	peeked := must(receiver.PeekMessages(ctx, 10, nil))
	report("peek:", bodies(peeked...))
	check(sender.CancelScheduledMessages(ctx, numbers, nil))
	peeked = must(receiver.PeekMessages(ctx, 10, &sb.PeekMessagesOptions{FromSequenceNumber: peeked[0].SequenceNumber}))
	report("peek after cancel:", bodies(peeked...))
}

func settle(client *sb.Client) {
	receiver := must(client.NewReceiverForQueue("tour", nil))
	messages := receive(receiver, 3)
	a, b, c := messages[0], messages[1], messages[2]
	report("received:", bodies(a), a.ApplicationProperties["city"], a.DeliveryCount)
	lockedUntil := *a.LockedUntil
	call("/wait?seconds=60")
	check(receiver.RenewMessageLock(ctx, a, nil))
	report("renewed by:", a.LockedUntil.Sub(lockedUntil).Seconds())
	check(receiver.DeferMessage(ctx, a, nil))
	deferred := must(receiver.ReceiveDeferredMessages(ctx, []int64{*a.SequenceNumber}, nil))[0]
	check(receiver.CompleteMessage(ctx, deferred, nil))
	report("deferred:", bodies(deferred))
	reason, description := "Invalid", "no such city"
	check(receiver.DeadLetterMessage(ctx, b, &sb.DeadLetterOptions{Reason: &reason, ErrorDescription: &description}))
	letters := must(client.NewReceiverForQueue("tour", &sb.ReceiverOptions{SubQueue: sb.SubQueueDeadLetter}))
	letter := receive(letters, 1)[0]
	check(letters.CompleteMessage(ctx, letter, nil))
	report("dead letter:", bodies(letter), *letter.DeadLetterReason, *letter.DeadLetterErrorDescription)
	call("/wait?seconds=300")
	report("expired lock:", codeOf(receiver.CompleteMessage(ctx, c, nil)))
	deleter := must(client.NewReceiverForQueue("tour", &sb.ReceiverOptions{ReceiveMode: sb.ReceiveModeReceiveAndDelete}))
	report("deleted:", bodies(receive(deleter, 2)...))
}

func sessions(client *sb.Client) {
	sender := must(client.NewSender("carts", nil))
	for _, pair := range [][2]string{{"x", "ann"}, {"y", "bob"}, {"z", "ann"}} {
		check(sender.SendMessage(ctx, &sb.Message{Body: []byte(pair[0]), SessionID: &pair[1]}, nil))
	}
	receiver := must(client.AcceptNextSessionForQueue(ctx, "carts", nil))
	messages := receive(receiver, 2)
	for _, message := range messages {
		check(receiver.CompleteMessage(ctx, message, nil))
	}
	check(receiver.RenewSessionLock(ctx, nil))
	check(receiver.SetSessionState(ctx, []byte("paid"), nil))
	report("session:", receiver.SessionID(), bodies(messages...))
	check(receiver.Close(ctx))
	receiver = must(client.AcceptSessionForQueue(ctx, "carts", "ann", nil))
	report("session state:", string(must(receiver.GetSessionState(ctx, nil))))
}

func topics(client *sb.Client) {
	sender := must(client.NewSender("events", nil))
	for _, amount := range []int{50, 500} {
		message := &sb.Message{Body: []byte(strconv.Itoa(amount)), ApplicationProperties: map[string]any{"amount": amount}}
		check(sender.SendMessage(ctx, message, nil))
	}
	report("subscription all:", bodies(receive(must(client.NewReceiverForSubscription("events", "all", nil)), 2)...))
	large := receive(must(client.NewReceiverForSubscription("events", "large", nil)), 1)[0]
	report("subscription large:", bodies(large), large.ApplicationProperties["lane"])
}

func tour() {
	const noRetries = -1
	client := connect(connectionString, noRetries)
	manager := must(admin.NewClientFromConnectionString(os.Args[4], nil))
	createEntities(manager)
	sessions(client)
	topics(client)
	inspectEntities(manager)
	sendAndPeek(client)
	settle(client)
	report("missing entity:", codeOf(must(client.NewSender("missing", nil)).SendMessage(ctx, &sb.Message{}, nil)))
	stranger := connect(strings.Replace(connectionString, "=secret", "=wrong", 1), noRetries)
	report("bad key:", codeOf(must(stranger.NewSender("tour", nil)).SendMessage(ctx, &sb.Message{}, nil)))
	report("done")
}

func main() {
	map[string]func(){"work": work, "receive": receiveWithDefaults, "tour": tour}[mode]()
}
