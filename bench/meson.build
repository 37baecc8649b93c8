# Programs of `make bench`, and their sources.
bench_programs = {
  'cycles': [
    'cycles/amqp.c',
    'cycles/amqp1.c',
    'cycles/cycle.c',
    'cycles/http.c',
    'cycles/main.c',
    'cycles/nats.c',
    'cycles/pipeline.c',
    'cycles/pubsub.c',
    'cycles/redis.c',
    'cycles/sqs.c',
    'cycles/turns.c',
    'resp.c',
  ],
  'dead': ['dead.c'],
  'fsync_probe': ['fsync_probe.c'],
  'grouping': ['grouping.c'],
  'kafka_probe': ['kafka_probe.c'],
  'null_peer': ['null_peer.c'],
  'redis_peer': ['redis_peer.c', 'resp.c'],
}

bench_executables = []
foreach name, sources : bench_programs
  bench_executables += executable(name, sources, dependencies: nixie_core_dep, gnu_symbol_visibility: 'hidden')
endforeach
