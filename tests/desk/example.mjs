// Example data that fills every screen.

const STACK = `Traceback (most recent call last):
  File "/app/billing/jobs.py", line 31, in charge
    gateway.capture(order)
  File "/usr/lib/python3/dist-packages/requests/adapters.py", line 532, in send
    raise ReadTimeout(e, request=request)`;

export const PAYMENT_TIMEOUT = { error_class: 'PaymentTimeout', error: 'no answer for order 51619 within 5000 ms', detail: STACK };

/** Returns the path of each screen and of each large dialog. */
export async function createExample(api) {
  await api.put('/queues/orders-dlq');
  await api.put('/queues/orders', { owner: 'payments', dead_target: { queue: 'orders-dlq' } });
  await api.put('/topics/events');
  await api.put('/topics/events/subscriptions/orders', { routing_keys: ['order.*'] });
  await api.put('/vhosts/shop');
  await api.post('/tokens', { name: 'support', roles: ['read'] });
  const order = (i) => ({
    key: i % 10 ? 'acme' : 'globex',
    headers: { region: 'eu-west' },
    payload: JSON.stringify({ order: 51200 + i, payment: { provider: 'cardpay', currency: i % 4 ? 'EUR' : 'USD' } }),
  });
  await api.enqueue('orders', 100, (i) => ({ ...order(i), headers: { region: i % 30 ? 'us-east' : 'eu-west' } }));
  await api.work('orders', 100);
  const { ids, cause } = await api.deadLetters('orders', 120, order, PAYMENT_TIMEOUT);
  const other = await api.deadLetters('//shop/stock', 36, order, { error_class: 'KeyError', error: 'warehouse is missing' });
  const job = await api.post('/redrives', { queue: 'orders', filter: `group:${cause}`, sample: 10, hold: true, reason: 'fixed in 1.4.3' });
  await api.work('orders', 10);
  await api.enqueue('orders', 4, order);
  await api.put('/queues/invoices', { max_retries: 25, backoff: { kind: 'fixed', base_seconds: 3600 } });
  await api.enqueue('invoices', 53, order);
  await api.fail('invoices', 53, { ...PAYMENT_TIMEOUT, permanent: false });
  const [retrying] = (await api.get('/groups?retrying=true&q=queue:invoices')).groups;
  await api.enqueue('emails', 900);
  await api.post('/queues/emails/pause', { reason: 'provider maintenance' });
  return [
    '',
    'causes',
    `cause/${cause}`,
    `cause/${retrying.key}`,
    'letters',
    `letter/${ids.at(-1)}`,
    'redrives',
    `redrive/${job.id}`,
    'queues',
    'queue/orders',
    'topics',
    'topic/events',
    'sources',
    'workers',
    'activity',
    'doctor',
    'server',
    'tokens',
    'help',
    'search?q=51201',
    'search?q=nowhere',
    `cause/${retrying.key}?do=retry`,
    `cause/${other.cause}?do=sample`,
    `letter/${other.id}?do=edit`,
    `letter/${other.id}?do=discard`,
    'queue/orders?do=settings',
    'tokens?do=create',
    'sources?do=add',
    'no/such/page',
  ];
}
