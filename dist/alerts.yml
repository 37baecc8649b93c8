# Alerting rules for Prometheus. Adjust the thresholds to your queues. Each rule links to its section in docs/runbook.md.
# To point the links at your own copy of the manual:
#   sed 's|docs/runbook.md|https://wiki.example.org/nixie/runbook.md|' alerts.yml
groups:
  - name: nixie
    rules:
      # Fires once for each page of the alert `objective`. The label `page` keeps an earlier incident from hiding a later one.
      - alert: NixieObjectiveMissed
        expr: 'nixie_queue_incidents unless ignoring(kind, page) nixie_queue_alerts_snoozed == 1'
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.queue }}:
            {{ if eq $labels.kind "late" }}messages are unfinished for longer than finish_seconds
            {{- else if eq $labels.kind "dying" }}more messages have died than the objectives allow
            {{- else if eq $labels.kind "silent" }}no message has succeeded within success_seconds
            {{- else if eq $labels.kind "unattended" }}dead letters have been left unattended
            {{- else }}a schedule is broken{{ end }}
          description: >-
            It ends when
            {{ if eq $labels.kind "late" }}the queue has caught up and a message has succeeded, or the late messages are removed
            {{- else if eq $labels.kind "dying" }}its dead letters are discarded or successfully redriven, or, with an objective above 0, the deaths stop
            {{- else if eq $labels.kind "silent" }}a message succeeds
            {{- else if eq $labels.kind "unattended" }}its dead letters are discarded or successfully redriven, or their cause is resolved or muted
            {{- else }}a run succeeds{{ end }}
            {{- if eq $labels.kind "late" "dying" }}, unless its cause is acknowledged or has unattended letters{{ end }}.
            The queue's page in the console and `nixie queues QUEUE` show the cause and the exact condition.
          runbook_url: 'docs/runbook.md#nixieobjectivemissed'
      - alert: NixieDeadLetters
        expr: 'nixie_dead_oldest_age_seconds > 3600'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: the oldest dead letter is more than an hour old'
          runbook_url: 'docs/runbook.md#nixiedeadletters'
      - alert: NixieDeathRateStep
        expr: 'rate(nixie_deaths_total[5m]) > 5 * rate(nixie_deaths_total[1d]) and increase(nixie_deaths_total[5m]) > 10'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: the dead-letter rate is more than five times the daily average'
          runbook_url: 'docs/runbook.md#nixiedeathratestep'
      - alert: NixieNewCause
        expr: 'nixie_dead_groups > nixie_dead_groups offset 15m'
        labels:
          severity: info
        annotations:
          summary: '{{ $labels.queue }}: the number of failure causes has increased in the last 15 minutes'
          runbook_url: 'docs/runbook.md#nixienewcause'
      - alert: NixieRetentionHalfUsed
        expr: 'nixie_dead_oldest_age_seconds > 0.5 * nixie_dead_retention_seconds'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: the oldest dead letter has used half of its retention'
          runbook_url: 'docs/runbook.md#nixieretentionhalfused'
      - alert: NixieRetentionNearlyUsed
        expr: 'nixie_dead_oldest_age_seconds > 0.8 * nixie_dead_retention_seconds'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.queue }}: the oldest dead letter has used 80% of its retention'
          runbook_url: 'docs/runbook.md#nixieretentionnearlyused'
      - alert: NixieDeadLettersExpireSoon
        expr: 'nixie_dead_min_ttl_seconds < 86400'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: a dead letter will expire within a day'
          runbook_url: 'docs/runbook.md#nixiedeadlettersexpiresoon'
      - alert: NixieDeadLettersExpired
        expr: 'increase(nixie_dead_expired_total[15m]) > 0'
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.queue }}: retention discarded unresolved dead letters'
          runbook_url: 'docs/runbook.md#nixiedeadlettersexpired'
      - alert: NixieRedriveDiesAgain
        expr: 'increase(nixie_redrive_outcome_total{outcome="died_again"}[15m]) > ignoring(outcome) 0.2 * sum without(outcome) (increase(nixie_redrive_outcome_total[15m]))'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: more than 20% of redriven messages were dead-lettered again'
          runbook_url: 'docs/runbook.md#nixieredrivediesagain'
      - alert: NixieQueuePaused
        expr: 'nixie_queue_paused == 1'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: paused for more than an hour'
          runbook_url: 'docs/runbook.md#nixiequeuepaused'
      - alert: NixieBreakerOpen
        expr: 'nixie_queue_breaker_state == 1'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: the circuit breaker is open'
          runbook_url: 'docs/runbook.md#nixiebreakeropen'
      - alert: NixieDeathsOutrunRedrives
        expr: 'rate(nixie_deaths_total[15m]) > rate(nixie_redriven_total[15m]) and rate(nixie_redriven_total[15m]) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: messages are dead-lettered faster than they are redriven'
          runbook_url: 'docs/runbook.md#nixiedeathsoutrunredrives'
      - alert: NixieDiskNearlyFull
        expr: 'nixie_log_retained_bytes > 0.8 * nixie_log_capacity_bytes'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'data that compaction cannot free uses more than 80% of the disk capacity'
          runbook_url: 'docs/runbook.md#nixiedisknearlyfull'
      - alert: NixieDown
        expr: 'up == 0 and on (job, instance) present_over_time(nixie_build_info[7d])'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }}: the server is unreachable'
          runbook_url: 'docs/runbook.md#nixiedown'
      - alert: NixieRestarts
        expr: 'changes(nixie_start_time_seconds[15m]) > 2'
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }}: the server has restarted at least three times in 15 minutes'
          runbook_url: 'docs/runbook.md#nixierestarts'
      - alert: NixieLogFull
        expr: 'nixie_log_full == 1'
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }}: the disk is full, new messages are refused'
          runbook_url: 'docs/runbook.md#nixielogfull'
      - alert: NixieDiskHung
        expr: 'nixie_cluster_disk_hung == 1 or nixie_disk_hung == 1'
        labels:
          severity: critical
        annotations:
          summary: '{{ or $labels.node $labels.instance }}: the disk does not finish writes'
          runbook_url: 'docs/runbook.md#nixiediskhung'
      - alert: NixieDiskFillsUp
        expr: 'predict_linear((nixie_log_capacity_bytes - (nixie_log_retained_bytes or nixie_log_bytes))[1h:1m], 4 * 3600) < 0'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: the disk is predicted to fill up within four hours'
          runbook_url: 'docs/runbook.md#nixiediskfillsup'
      - alert: NixieBackupStale
        expr: 'time() - (nixie_backup_timestamp_seconds > 0) > 26 * 3600 or nixie_backup_upload_age_seconds > 26 * 3600'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: no backup has succeeded for 26 hours, or none with its upload'
          runbook_url: 'docs/runbook.md#nixiebackupstale'
      - alert: NixieBackupLag
        expr: 'nixie_backup_lag_seconds > 60'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: a following backup is more than a minute behind'
          runbook_url: 'docs/runbook.md#nixiebackuplag'
      - alert: NixieClockJumped
        expr: 'nixie_clock_grace == 1'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: retention is on hold after a clock jump or a long downtime'
          runbook_url: 'docs/runbook.md#nixieclockjumped'
      - alert: NixieClockAhead
        expr: 'nixie_clock_ahead_seconds > 60'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: server time is ahead of the system clock'
          runbook_url: 'docs/runbook.md#nixieclockahead'
      - alert: NixieClockSkew
        expr: 'nixie_clock_skew_seconds > 30'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: the system clocks of the nodes differ'
          runbook_url: 'docs/runbook.md#nixieclockskew'
      - alert: NixieRestoreHold
        expr: 'nixie_restore_hold == 1'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: a restored server still holds its retention, sources or webhooks'
          runbook_url: 'docs/runbook.md#nixierestorehold'
      - alert: NixieDataDamaged
        expr: 'nixie_damaged_messages > 0 or nixie_damaged_records > 0'
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }}: data on the disk is damaged'
          runbook_url: 'docs/runbook.md#nixiedatadamaged'
      - alert: NixieScrubStale
        expr: 'nixie_scrub_age_seconds > 7 * 86400'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: the log has not been verified completely for a week'
          runbook_url: 'docs/runbook.md#nixiescrubstale'
      - alert: NixieServerErrors
        expr: 'increase(nixie_http_requests_total{code="5xx"}[5m]) > 5'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: requests are failing with server errors (5xx)'
          runbook_url: 'docs/runbook.md#nixieservererrors'
      - alert: NixieNobodyClaims
        expr: '(nixie_queue_oldest_ready_age_seconds > 600 and increase(nixie_claims_total[10m]) == 0) unless (nixie_queue_needs_consumers == 0 or nixie_queue_paused == 1 or nixie_queue_breaker_state == 1)'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: messages have been ready for more than ten minutes, but no worker is claiming them'
          runbook_url: 'docs/runbook.md#nixienobodyclaims'
      - alert: NixieWorkersBehind
        expr: '(nixie_queue_oldest_ready_age_seconds > 900 and increase(nixie_claims_total[10m]) > 0 and predict_linear(nixie_queue_ready[10m], 9000) > 0) unless (nixie_queue_needs_consumers == 0 or nixie_queue_paused == 1 or nixie_queue_breaker_state == 1)'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: messages have been ready for more than 15 minutes, and the workers are not catching up'
          runbook_url: 'docs/runbook.md#nixieworkersbehind'
      - alert: NixieFailingCause
        expr: 'nixie_queue_failing_causes > 0'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.queue }}: messages keep failing when they are retried'
          runbook_url: 'docs/runbook.md#nixiefailingcause'
      - alert: NixieBalanceBroken
        expr: 'nixie_queue_conservation_holds == 0'
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.queue }}: message counts violate the conservation equation'
          runbook_url: 'docs/runbook.md#nixiebalancebroken'
      - alert: NixieDescriptorsRunOut
        expr: 'nixie_open_fds > 0.8 * nixie_max_fds'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: more than 80% of the file descriptors are in use'
          runbook_url: 'docs/runbook.md#nixiedescriptorsrunout'
      - alert: NixieMemoryNearlyFull
        expr: 'nixie_memory_retained_bytes > 0.8 * (nixie_memory_capacity_bytes > 0)'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: messages and queues use more than 80% of their memory'
          runbook_url: 'docs/runbook.md#nixiememorynearlyfull'
      - alert: NixieMemoryFull
        expr: 'max_over_time(nixie_memory_full[5m]) == 1'
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }}: memory-max is reached, new messages are refused'
          runbook_url: 'docs/runbook.md#nixiememoryfull'
      - alert: NixieCertificateExpires
        expr: '(nixie_tls_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400 unless nixie_tls_certificate_expiry_timestamp_seconds - time() > (nixie_tls_certificate_expiry_timestamp_seconds - nixie_tls_certificate_start_timestamp_seconds) / 4'
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }}: the TLS certificate expires soon or has expired'
          runbook_url: 'docs/runbook.md#nixiecertificateexpires'
      - alert: NixieFailover
        expr: 'min by (job, shard, reason) (min_over_time(nixie_cluster_failover_age_seconds{reason=~"timeout|restart|unreachable|disk_full|disk_hung"}[10m])) < 300'
        labels:
          severity: warning
        annotations:
          summary: 'the cluster had an unplanned failover, reason: {{ $labels.reason }}'
          runbook_url: 'docs/runbook.md#nixiefailover'
      - alert: NixieNodeAway
        expr: 'max by (job, shard, node) (nixie_cluster_node_up == 0)'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'node {{ $labels.node }} of the cluster is unreachable'
          runbook_url: 'docs/runbook.md#nixienodeaway'
      - alert: NixieNodeBehind
        expr: 'max by (job, shard, node) (nixie_cluster_behind_bytes and nixie_cluster_node_up == 1) > 256 * 1024 * 1024'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'node {{ $labels.node }} of the cluster is more than 256 MiB behind the leader'
          runbook_url: 'docs/runbook.md#nixienodebehind'
      - alert: NixieNothingConfirmed
        expr: 'max by (job, shard) (nixie_cluster_confirmed_age_seconds) > 10'
        labels:
          severity: critical
        annotations:
          summary: 'Kafka is not confirming writes, so all requests are blocked'
          runbook_url: 'docs/runbook.md#nixienothingconfirmed'
      - alert: NixieKafkaErrors
        expr: 'max by (job, shard, node) (nixie_cluster_node_kafka_failing) == 1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'node {{ $labels.node }} has an unresolved Kafka error'
          runbook_url: 'docs/runbook.md#nixiekafkaerrors'
      - alert: NixieLogMovedAside
        expr: 'max by (job, shard, node) (nixie_cluster_log_moved_aside) == 1'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'node {{ $labels.node }} may hold acknowledged messages that the cluster lacks'
          runbook_url: 'docs/runbook.md#nixielogmovedaside'
      - alert: NixieSettingsDiffer
        expr: 'max by (job, shard, node) (nixie_cluster_settings_differ) == 1'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'settings of node {{ $labels.node }} differ from those of the leader'
          runbook_url: 'docs/runbook.md#nixiesettingsdiffer'
      - alert: NixieSourceFailing
        expr: 'nixie_source_failing == 1'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'source {{ $labels.source }} cannot use its broker'
          runbook_url: 'docs/runbook.md#nixiesourcefailing'
      - alert: NixieSourceWarning
        expr: 'nixie_source_warning == 1'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'source {{ $labels.source }} has a warning'
          runbook_url: 'docs/runbook.md#nixiesourcewarning'
      - alert: NixieCredentialsFailing
        expr: 'nixie_credentials_failing == 1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'the {{ $labels.method }} credentials for the {{ $labels.use }} cannot be renewed'
          runbook_url: 'docs/runbook.md#nixiecredentialsfailing'
      - alert: NixieSourceLag
        expr: 'nixie_source_lag > 0 and delta(nixie_source_lag[10m]) >= 0 and (nixie_source_lag >= 10000 or nixie_source_paused + nixie_source_full > 0)'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'source {{ $labels.source }} is not catching up'
          runbook_url: 'docs/runbook.md#nixiesourcelag'
      - alert: NixieSourceLostRecords
        expr: 'nixie_source_lost_total > 0 unless nixie_source_lost_total == nixie_source_lost_total offset 15m'
        labels:
          severity: critical
        annotations:
          summary: 'the broker removed records that source {{ $labels.source }} had not read'
          runbook_url: 'docs/runbook.md#nixiesourcelostrecords'
      - alert: NixieConsumerStalled
        expr: 'nixie_source_stalled_partitions > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'a consumer group that source {{ $labels.source }} watches is stalled'
          runbook_url: 'docs/runbook.md#nixieconsumerstalled'
