// Helpers for the scenarios that change a queue's settings.
import assert from 'node:assert/strict';
import { eventually } from './browser.mjs';

export async function signIn(ui, token) {
  await ui.open('');
  await ui.signIn(token);
  await ui.sees(/Sign out/, 'body');
}

/** Loads the page again, so that the dialog opens with the current settings. */
export async function openDialog(ui, queue, name = 'settings') {
  await ui.open(`queue/${queue}?do=${name}`);
  await ui.page.reload();
  await ui.page.locator('dialog').waitFor();
}

/** `expected` maps a field's label to its visible value and the text below it. */
export async function shows(ui, expected) {
  const read = (field) => [field.selectedOptions?.[0].text ?? (field.value || field.placeholder), field.nextSibling.textContent];
  for (const [label, texts] of Object.entries(expected))
    await eventually(async () => assert.deepEqual([label, ...(await ui.field(label).evaluate(read))], [label, ...texts]));
}

/** Saves the dialog, and returns the patch that it sent. */
export async function save(ui) {
  const isSave = (request) => request.method() === 'PATCH' && !request.url().includes('dry_run');
  const [request] = await Promise.all([ui.page.waitForRequest(isSave), ui.confirm('Save')]);
  return request.postDataJSON();
}
