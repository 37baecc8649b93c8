// Dialogs whose message changes while they are open.
import assert from 'node:assert/strict';

export async function refusedEditStaysOpen(ui, api) {
  const { id } = await api.deadLetters('orders');
  await ui.open(`letter/${id}?do=edit`);
  await ui.fill('Payload', '{"order":2}');
  await api.post(`/queues/orders/messages/${id}/replay`);
  await ui.refresh();
  await ui.sees(/Pending/, 'h1');
  await ui.submit('Send the copy');
  await ui.sees(/dead letter/, '.dialog-footer');
  assert.equal(await ui.field('Payload').inputValue(), '{"order":2}');
  await ui.press('Close');
  await ui.page.locator('dialog').waitFor({ state: 'detached' });
}
