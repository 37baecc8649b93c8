// A redrive that waits for a deployment.
export async function redriveWhenDeployed(ui, api) {
  const { cause } = await api.deadLetters('orders', 3);
  await ui.open(`cause/${cause}?do=redrive`);
  await ui.field('Wait until the fix is deployed').check();
  await ui.confirm('Redrive 3');
  await ui.sees(/Waiting.*Waiting for the deployment: a worker still runs version 1\.4\.2.*none runs version 1\.4\.2/);
  for (const screen of [`cause/${cause}`, '']) {
    await ui.open(screen);
    await ui.sees(/Redrive 1.*3 messages will be sent when the fix is deployed/);
  }
  await ui.open('redrive/1');
  await ui.press('Cancel');
  await ui.confirm('Cancel the job');
  await ui.sees(/Cancelled/);
}
