// The life of two messages through OpenAPI Generator's Go client. It prints their IDs.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"

	api "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func must[T any](value T, _ *http.Response, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	configuration := api.NewConfiguration()
	configuration.Servers = api.ServerConfigurations{{URL: os.Args[1]}}
	client, ctx, queue := api.NewAPIClient(configuration), context.Background(), "orders"
	enqueue := func(payload string) *api.Message {
		input := api.MessageInput{}
		input.SetPayload(payload)
		return must(client.ProduceAPI.Enqueue(ctx, queue).EnqueueRequest(api.MessageInputAsEnqueueRequest(&input)).Execute()).Message
	}
	claim := func() *api.Message {
		request := api.ClaimRequest{}
		request.SetWaitSeconds(20)
		return must(client.ConsumeAPI.Claim(ctx, queue).ClaimRequest(request).Execute()).Message.Get()
	}

	policy := api.Policy{}
	policy.SetMaxRetries(1)
	must(client.QueuesAPI.PutQueue(ctx, queue).Policy(policy).Execute())
	fmt.Println("enqueued", enqueue("first").Id, enqueue("second").Id)

	first, second := claim(), claim()
	first = must(client.SettleAPI.Succeed(ctx, queue, first.Id).SucceedRequest(api.SucceedRequest{Lease: first.Lease}).Execute())
	failure := api.FailRequest{Lease: second.Lease, ErrorClass: api.PtrString("Timeout")}
	second = must(client.SettleAPI.Fail(ctx, queue, second.Id).FailRequest(failure).Execute())
	fmt.Println(first.Status, first.Id, second.Status, second.Id)

	letter := must(client.DeadLettersAPI.Dead(ctx).Q("error:Timeout").Execute()).Letters[0]
	fmt.Println("found", letter.Id)
	must(client.DeadLettersAPI.Replay(ctx, queue, letter.Id).ReplayRequest(api.ReplayRequest{}).Execute())
	again := claim()
	item := api.SucceedItemAsSettleRequestItemsInner(&api.SucceedItem{Id: again.Id, Lease: again.Lease, Action: "succeed"})
	request := api.SettleRequest{Items: []api.SettleRequestItemsInner{item}}
	fmt.Println("settled", must(client.SettleAPI.Settle(ctx, queue).SettleRequest(request).Execute()).Results[0].Id)
	fmt.Println("succeeded", must(client.QueuesAPI.Queue(ctx, queue).Execute()).Counts.Succeeded)

	batch := []api.MessageInput{{Payload: api.PtrString("third")}, {Payload: api.PtrString("fourth")}}
	accepted := must(client.ProduceAPI.Enqueue(ctx, queue).EnqueueRequest(api.ArrayOfMessageInputAsEnqueueRequest(&batch)).Execute())
	fmt.Println("batch", accepted.Batch.Ids[1])
	redrive := api.RedriveRequest{Queue: "old", All: api.PtrBool(true)}
	fmt.Println("job", must(client.DeadLettersAPI.Redrive(ctx).RedriveRequest(redrive).Execute()).Job.Id)
}
