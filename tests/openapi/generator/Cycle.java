import java.util.List;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** The life of two messages through OpenAPI Generator's Java client. It prints their IDs. */
public final class Cycle {
    private static final String QUEUE = "orders";
    private static final ApiClient CLIENT = new ApiClient().setReadTimeout(60_000);

    private static Message enqueue(String payload) throws ApiException {
        return new ProduceApi(CLIENT).enqueue(QUEUE, new EnqueueRequest(new MessageInput().payload(payload)), null).getMessage();
    }

    private static Message claim() throws ApiException {
        return new ConsumeApi(CLIENT).claim(QUEUE, new ClaimRequest().waitSeconds(20L)).getMessage();
    }

    public static void main(String[] args) throws ApiException {
        CLIENT.setBasePath(args[0]);
        var queues = new QueuesApi(CLIENT);
        var settle = new SettleApi(CLIENT);
        var dead = new DeadLettersApi(CLIENT);

        queues.putQueue(QUEUE, null, null, null, null, null, new Policy().maxRetries(1L));
        System.out.println("enqueued " + enqueue("first").getId() + " " + enqueue("second").getId());

        Message first = claim();
        Message second = claim();
        first = settle.succeed(QUEUE, first.getId(), new SucceedRequest().lease(first.getLease()));
        second = settle.fail(QUEUE, second.getId(), new FailRequest().lease(second.getLease()).errorClass("Timeout"));
        System.out.println(first.getStatus() + " " + first.getId() + " " + second.getStatus() + " " + second.getId());

        Letter letter = dead.dead("error:Timeout", null, null, null, null, null, null, null, null, null).getLetters().get(0);
        System.out.println("found " + letter.getId());
        dead.replay(QUEUE, letter.getId(), null, new ReplayRequest());
        Message again = claim();
        var item = new SucceedItem().id(again.getId()).lease(again.getLease()).action(SucceedItem.ActionEnum.SUCCEED);
        Settled settled = settle.settle(QUEUE, new SettleRequest().addItemsItem(new SettleRequestItemsInner(item)));
        System.out.println("settled " + settled.getResults().get(0).getId());
        System.out.println("succeeded " + queues.queue(QUEUE).getCounts().getSucceeded());

        var batch = new EnqueueRequest(List.of(new MessageInput().payload("third"), new MessageInput().payload("fourth")));
        System.out.println("batch " + new ProduceApi(CLIENT).enqueue(QUEUE, batch, null).getBatch().getIds().get(1));
        var redrive = new RedriveRequest().queue("old").all(true).patch(null); // by default, it sends an empty list
        System.out.println("job " + dead.redrive(redrive, null).getJob().getId());
        System.exit(0); // OkHttp's threads would delay it
    }
}
