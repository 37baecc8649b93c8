// The application that the guides' samples call.
class PaymentTimeout extends Error {}

function charge(order: number): void {
  if (order >= 100) throw new PaymentTimeout(`no answer for order ${order}`);
}

export async function handle(body: string): Promise<void> {
  const { order } = JSON.parse(body) as { order: number };
  await Promise.resolve();
  try {
    charge(order);
  } catch (cause) {
    throw new Error('checkout failed', { cause });
  }
  console.log(`handled ${order}`);
}

export async function connect(): Promise<void> {
  if (process.env.DATABASE_DOWN) throw new RangeError('the database is down');
}
