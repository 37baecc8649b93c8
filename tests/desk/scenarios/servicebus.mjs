// Service Bus entities and messages, in their own terms.

export async function subscription(ui, api, { sequence }) {
  const queue = encodeURIComponent('events/Subscriptions/billing');
  await ui.open('topic/events');
  await ui.sees(/billing Any \$Default: total < 5 paid: label = "<b>"/);
  await ui.open(`queue/${queue}?show=deferred`);
  await ui.sees(/Topic events Subscription rules \$Default: total < 5 paid: label = "<b>"/);
  await ui.sees(/Max delivery count 4 Sessions Required.*Lock duration 45 s Time to live 1 h, then discarded/);
  await ui.sees(/Received from events\/Subscriptions\/billing\/\$DeadLetterQueue/);
  await ui.sees(/Deliver now/);
  const { messages } = await api.get(`/queues/${queue}/messages`);
  await ui.open(`letter/${messages[0].id}`);
  await ui.sees(/Deferred/, 'h1');
  await ui.sees(new RegExp(`Sequence number ${sequence} Session ID customer-7 Subject <b> To ledger.*Message ID order-1`));
}
