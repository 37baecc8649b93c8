// Muting and merging a cause.
import assert from 'node:assert/strict';

export async function muteAndMerge(ui, api) {
  await api.deadLetters('orders', 1, undefined, { error_class: 'A' });
  await api.deadLetters('orders', 1, undefined, { error_class: 'B' });
  const [a, b] = (await api.get('/groups?sort=title')).groups.map(({ key }) => key);
  await ui.open(`cause/${a}`);
  await ui.press('Mute, merge or split');
  await ui.page.locator('dialog [name=muted]').check();
  await ui.confirm('Save');
  await ui.sees(/Muted/);

  await ui.press('Mute, merge or split');
  await ui.page.locator('#merged_into').fill(b);
  await ui.confirm('Save');
  await ui.sees(new RegExp(`Merged into ${b}`));
  assert.equal((await api.get(`/groups/${a}`)).muted, true);
}
