core_sources += files(
  'address.c',
  'answer.c',
  'pool.c',
  'proxy.c',
  'resolver.c',
  'response.c',
  'socket.c',
  'url.c',
  'webhook_client.c',
)
