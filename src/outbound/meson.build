core_sources += files(
  'address.c',
  'resolver.c',
  'transfer.c',
  'url.c',
  'webhook_client.c',
)
