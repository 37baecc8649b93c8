# Programs of `make bench`: NAME here is NAME.c.
bench_programs = [
  'amqp1_load',
  'dead',
  'fsync_probe',
  'kafka_probe',
  'null_peer',
  'pubsub_load',
  'redis_peer',
  'sqs_load',
]

foreach name : bench_programs
  executable(name, name + '.c',
    dependencies: nixie_core_dep,
    override_options: ['b_lto=false'],
    link_args: as_they_are,
    gnu_symbol_visibility: 'hidden')
endforeach
