// A cause's page shows the trigger, and hides the fields that only accompany it.

export async function correlatedDifferencesAreFolded(ui, api) {
  const order = (country, currency) => ({ payload: JSON.stringify({ country, currency }) });
  const { cause } = await api.deadLetters('orders', 20, order('BR', 'BRL'), { error_class: 'ValueError', error: 'unknown currency' });
  await api.enqueue('orders', 50, order('DE', 'EUR'));
  await api.work('orders', 50);
  await ui.open(`cause/${cause}`);
  await ui.sees(/payload.currency is "BRL" Mentioned by the error.*1 correlated difference/);
  await ui.lacks(/payload.country is/);
}

export async function commonValuesOmitFailureHeaders(ui, api) {
  const headers = {
    tenant: 'acme',
    eta: null,
    'x-death': [{ queue: 'orders' }],
    'x-first-death-reason': 'rejected',
    'kafka_dlt-original-topic': 'a',
  };
  const { cause } = await api.deadLetters('orders', 3, { payload: '{}', headers });
  await ui.open(`cause/${cause}`);
  await ui.sees(/Common values.*header.tenant/);
  await ui.lacks(/header\.(eta|x-|kafka)/);
}
