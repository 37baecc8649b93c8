# The simulator, build/tests/sim/sim.
sim_program = executable('sim', ['clock_world.c', 'delivery_ledger.c', 'delivery_world.c', 'lifecycle_ledger.c', 'lifecycle_topology.c', 'lifecycle_world.c', 'liveness.c', 'schedule_world.c', 'seeds.c', 'sim.c', 'source_broker.c', 'source_runner.c', 'source_steps.c', 'source_world.c', 'subscription_seeks.c', 'subscription_steps.c', 'subscription_world.c', 'uid_world.c'],
  c_args: '-DSIM_SEEDS="@0@"'.format(meson.current_source_dir() / 'seeds.txt'),
  include_directories: tests_include,
  dependencies: sim_dep,
  gnu_symbol_visibility: 'hidden')

# That of a cluster.
sim_cluster_program = executable('sim-cluster',
  ['cluster_checks.c', 'cluster_controls.c', 'cluster_disks.c', 'cluster_faults.c', 'cluster_load.c', 'cluster_losses.c', 'cluster_member.c', 'cluster_membership.c', 'cluster_partition.c', 'cluster_repair.c', 'cluster_scenarios.c', 'cluster_sim.c', 'cluster_world.c', 'seeds.c'],
  c_args: '-DSIM_SEEDS="@0@"'.format(meson.current_source_dir() / 'cluster_seeds.txt'),
  include_directories: tests_include,
  dependencies: sim_dep,
  gnu_symbol_visibility: 'hidden')
