// A parked letter that may have failed in either of two queues.

export async function aCandidateLinksToItsLetters(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/poison', { error_queue: true });
  for (const queue of ['billing', 'mail']) {
    await api.post(`/queues/${queue}/messages`, { payload: 'order' });
    await api.post(`/queues/${queue}/claim`, {});
  }
  const { id } = await api.post('/queues/poison/messages', { payload: 'order' });
  await ui.open('queue/mail');
  await ui.sees(/1 dead letter in poison may have failed here/);
  await ui.open(`letter/${id}`);
  await ui.sees(/may have failed in billing or mail/);
  await ui.open('doctor');
  await ui.sees(/Error queue needs a mapping/);
}
