core_sources += files(
  'files.c',
  'verifier.c',
)
core_sources += files('../engine/lineage.c','../engine/salvage_replay.c','../engine/salvage_write.c','../engine/state/engine_record.c')
