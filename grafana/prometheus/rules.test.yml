# Rule tests, run with `promtool test rules rules.test.yml`. Each alert must fire with its summary.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="logloom",instance="a:1"}'
        values: '0x10'
    alert_rule_test:
      - alertname: LogloomBrokerDown
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: 'logloom'
              instance: 'a:1'
            exp_annotations:
              summary: 'a:1 cannot be scraped'
              runbook_url: docs/operate/alerts.md#logloombrokerdown
  - interval: 1m
    input_series:
      - series: 'logloom_log_available{instance="a:1"}'
        values: '0x10'
    alert_rule_test:
      - alertname: LogloomLogUnavailable
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: 'a:1'
            exp_annotations:
              summary: 'a:1 cannot append to or read the log'
              runbook_url: docs/operate/alerts.md#logloomlogunavailable
  # Notes, absent findings and brief ones fire nothing.
  - interval: 1m
    input_series:
      - series: 'logloom_health_finding{instance="a:1",code="LOG_VOLATILE",level="degraded"}'
        values: '1x10'
      - series: 'logloom_health_finding{instance="a:1",code="STORAGE_FULL",level="unavailable"}'
        values: '1x10'
      - series: 'logloom_health_finding{instance="a:1",code="READ_ONLY",level="note"}'
        values: '1x10'
      - series: 'logloom_health_finding{instance="a:1",code="LOG_CORRUPT",level="degraded"}'
        values: '0x10'
      - series: 'logloom_health_finding{instance="a:1",code="NODE_UNREACHABLE",level="degraded"}'
        values: '0 0 0 0 1 1 0'
    alert_rule_test:
      - alertname: LogloomHealthFinding
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, instance: 'a:1', code: LOG_VOLATILE, level: degraded }
            exp_annotations:
              summary: 'a:1 is degraded: LOG_VOLATILE'
              runbook_url: docs/reference/health.md#log_volatile
          - exp_labels: { severity: warning, instance: 'a:1', code: STORAGE_FULL, level: unavailable }
            exp_annotations:
              summary: 'a:1 is unavailable: STORAGE_FULL'
              runbook_url: docs/reference/health.md#storage_full
  # The wait after a jump of the clock is a note, and has an alert of its own.
  - interval: 1m
    input_series:
      - series: 'logloom_health_finding{instance="a:1",code="CLOCK_JUMP_WAIT",level="note"}'
        values: '0 1 1'
    alert_rule_test:
      - alertname: LogloomClockJumped
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, instance: 'a:1', code: CLOCK_JUMP_WAIT, level: note }
            exp_annotations:
              summary: 'a:1 was off or its clock has jumped: check the clock within a day'
              runbook_url: docs/operate/alerts.md#logloomclockjumped
  # So does a shortened history, once for all brokers.
  - interval: 1m
    input_series:
      - series: 'logloom_health_finding{job="a",instance="a:1",code="HISTORY_SHORTENED",level="note"}'
        values: '1x10'
      - series: 'logloom_health_finding{job="a",instance="a:2",code="HISTORY_SHORTENED",level="note"}'
        values: '1x10'
    alert_rule_test:
      - alertname: LogloomHistoryShortened
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: a }
            exp_annotations:
              summary: Less of the past can be restored than the history window asks for
              runbook_url: docs/operate/alerts.md#logloomhistoryshortened
  # One alert per cluster. A paused mirror is neither lagging nor failing, and a healthy one fires nothing.
  - interval: 1m
    input_series:
      - series: 'logloom_mirror_lag_seconds{job="slow",instance="a:1"}'
        values: '120x20'
      - series: 'logloom_mirror_lag_seconds{job="slow",instance="a:2"}'
        values: '90x20'
      - series: 'logloom_mirror_lag_seconds{job="broken",instance="b:1"}'
        values: '0x20'
      - series: 'logloom_mirror_failing{job="broken",instance="b:1"}'
        values: '1x20'
      - series: 'logloom_mirror_lag_seconds{job="paused",instance="c:1"}'
        values: '900x20'
      - series: 'logloom_mirror_failing{job="paused",instance="c:1"}'
        values: '1x20'
      - series: 'logloom_mirror_lag_seconds{job="healthy",instance="d:1"}'
        values: '1x20'
      - series: 'logloom_mirror_failing{job="healthy",instance="d:1"}'
        values: '0x20'
      - series: 'logloom_mirror_state{job="slow",instance="a:1",acks="primary",state="paused"}'
        values: '0x20'
      - series: 'logloom_mirror_state{job="slow",instance="a:1",acks="primary",state="synchronous"}'
        values: '0x20'
      - series: 'logloom_mirror_state{job="paused",instance="c:1",acks="both",state="paused"}'
        values: '1x20'
      - series: 'logloom_mirror_state{job="paused",instance="c:1",acks="both",state="synchronous"}'
        values: '0x20'
      - series: 'logloom_mirror_state{job="healthy",instance="d:1",acks="both",state="synchronous"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomMirrorLagHigh
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: 'slow'
            exp_annotations:
              summary: 'the mirror is 2m 0s behind'
              runbook_url: docs/operate/alerts.md#logloommirrorlaghigh
      - alertname: LogloomMirrorFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: 'broken'
            exp_annotations:
              summary: 'the mirror cannot be written'
              runbook_url: docs/operate/alerts.md#logloommirrorfailing
      - alertname: LogloomMirrorStopped
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: 'paused'
              state: 'paused'
            exp_annotations:
              summary: 'new writes are not copied to the mirror (paused)'
              runbook_url: docs/operate/alerts.md#logloommirrorstopped
      - alertname: LogloomMirrorNotSynchronous
        eval_time: 20m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: 'paused'
            exp_annotations:
              summary: 'the mirror has acks=both, but may lack acknowledged writes'
              runbook_url: docs/operate/alerts.md#logloommirrornotsynchronous
  - interval: 1m
    input_series:
      - series: 'logloom_log_damaged_ranges{instance="a:1"}'
        values: '0 0 2 2 2 2'
    alert_rule_test:
      - alertname: LogloomLogDamaged
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: 'a:1'
            exp_annotations:
              summary: 'a:1 found 2 lost or corrupt log ranges'
              runbook_url: docs/operate/alerts.md#logloomlogdamaged
  - interval: 1m
    input_series:
      - series: 'logloom_loglet_replicas{instance="a:1",loglet_kind="native",state="open"}'
        values: '3x20'
      - series: 'logloom_loglet_replicas_in_sync{instance="a:1",loglet_kind="native",state="open"}'
        values: '2x20'
    alert_rule_test:
      - alertname: LogloomUnderReplicated
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: 'a:1'
              loglet_kind: 'native'
              state: 'open'
            exp_annotations:
              summary: '1 replicas of open native segments are not in sync'
              runbook_url: docs/operate/alerts.md#logloomunderreplicated
  - interval: 1m
    input_series:
      - series: 'logloom_loglet_replicas{instance="a:1",loglet_kind="native",state="open"}'
        values: '3x20'
      - series: 'logloom_loglet_replicas_in_sync{instance="a:1",loglet_kind="native",state="open"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomUnderMinReplicas
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: 'a:1'
              loglet_kind: 'native'
              state: 'open'
            exp_annotations:
              summary: 'the open native segment has no quorum in sync'
              runbook_url: docs/operate/alerts.md#logloomunderminreplicas
  - interval: 1m
    input_series:
      - series: 'logloom_fsync_duration_seconds_bucket{job="logloom",instance="a:1",loglet_kind="file",le="0.5"}'
        values: '0x40'
      - series: 'logloom_fsync_duration_seconds_bucket{job="logloom",instance="a:1",loglet_kind="file",le="1"}'
        values: '0+60x40'
      - series: 'logloom_fsync_duration_seconds_bucket{job="logloom",instance="a:1",loglet_kind="file",le="+Inf"}'
        values: '0+60x40'
    alert_rule_test:
      - alertname: LogloomFsyncSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: 'logloom'
              instance: 'a:1'
            exp_annotations:
              summary: 'p99 fsync latency on a:1 is 995ms'
              runbook_url: docs/operate/alerts.md#logloomfsyncslow
  - interval: 1m
    input_series:
      - series: 'logloom_log_open_segment_index{instance="a:1",loglet_kind="native"}'
        values: '0+1x20'
      - series: 'logloom_log_unplanned_segments_total{instance="a:1",reason="failover"}'
        values: '0+1x20'
      - series: 'process_start_time_seconds{instance="a:1"}'
        values: '0x20'
    alert_rule_test:
      - alertname: LogloomReconfigurationLoop
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'the log failed over or moved 10 times in 10 minutes, excluding restarts'
              runbook_url: docs/operate/alerts.md#logloomreconfigurationloop
  - interval: 1m
    input_series:
      - series: 'logloom_requests_total{job="logloom",instance="a:1",api="produce",code="STORAGE_FULL"}'
        values: '0+60x20'
    alert_rule_test:
      - alertname: LogloomRequestErrors
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: 'logloom'
              instance: 'a:1'
            exp_annotations:
              summary: 'a:1 is failing 1 requests per second'
              runbook_url: docs/operate/alerts.md#logloomrequesterrors
  - interval: 1m
    input_series:
      - series: 'logloom_storage_disk_free_bytes{instance="a:1"}'
        values: '100000000-1000000x90'
    alert_rule_test:
      - alertname: LogloomDiskWillFill
        eval_time: 80m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: 'a:1'
            exp_annotations:
              summary: 'the data disk on a:1 will be full within four hours'
              runbook_url: docs/operate/alerts.md#logloomdiskwillfill
      - alertname: LogloomDiskFull
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: 'a:1'
            exp_annotations:
              summary: 'the data disk on a:1 has 90.6MiB free'
              runbook_url: docs/operate/alerts.md#logloomdiskfull
  - interval: 1m
    input_series:
      - series: 'logloom_tls_cert_expiry_timestamp_seconds{instance="a:1",listener="clients"}'
        values: '260400x20'
    alert_rule_test:
      - alertname: LogloomCertExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: 'a:1'
              listener: clients
            exp_annotations:
              summary: 'the certificate for clients on a:1 expires in 3d 0h 0m 0s'
              runbook_url: docs/operate/alerts.md#logloomcertexpiring
  - interval: 1m
    input_series:
      - series: 'logloom_engine_silent_seconds{instance="a:1",engine="etcd"}'
        values: '120x20'
    alert_rule_test:
      - alertname: LogloomEngineSilent
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: 'a:1'
              engine: etcd
            exp_annotations:
              summary: 'etcd has not responded to a:1 for 2m 0s'
              runbook_url: docs/operate/alerts.md#logloomenginesilent
  - interval: 1m
    input_series:
      - series: 'logloom_background_job_failures_total{instance="a:1",name="retention"}'
        values: '0+1x40'
      - series: 'logloom_background_job_failures_total{instance="a:1",name="cleaning"}'
        values: '0 0 1x38'
    alert_rule_test:
      - alertname: LogloomBackgroundJobFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: 'a:1'
              name: retention
            exp_annotations:
              summary: 'the maintenance task retention keeps failing on a:1'
              runbook_url: docs/operate/alerts.md#logloombackgroundjobfailing
  - interval: 1m
    input_series:
      - series: 'nodejs_eventloop_lag_p99_seconds{job="logloom",instance="a:1"}'
        values: '2x20'
      - series: 'logloom_build_info{job="logloom",instance="a:1"}'
        values: '1x20'
      - series: 'nodejs_eventloop_lag_p99_seconds{job="logloom",instance="another-program:1"}'
        values: '2x20'
    alert_rule_test:
      - alertname: LogloomEventLoopBlocked
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: 'logloom'
              instance: 'a:1'
            exp_annotations:
              summary: 'p99 event loop delay on a:1 is 2s'
              runbook_url: docs/operate/alerts.md#logloomeventloopblocked
  - interval: 1m
    input_series:
      - series: 'logloom_shed_total{job="logloom",instance="a:1",reason="queue"}'
        values: '0+600x20'
    alert_rule_test:
      - alertname: LogloomShedding
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: 'logloom'
              instance: 'a:1'
              reason: queue
            exp_annotations:
              summary: 'a:1 is overloaded and rejects 10 writes per second (queue)'
              runbook_url: docs/operate/alerts.md#logloomshedding
  - interval: 1m
    input_series:
      - series: 'logloom_canary_lost_total{instance="a:1"}'
        values: '0 0 1 1 1 1 1'
    alert_rule_test:
      - alertname: LogloomCanaryLost
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: 'a:1'
            exp_annotations:
              summary: 'a:1 could not read back an acked canary record'
              runbook_url: docs/operate/alerts.md#logloomcanarylost
  - interval: 1m
    input_series:
      - series: 'logloom_consumer_group_lag_seconds{instance="a:1",group="g",topic="t"}'
        values: '600x20'
    alert_rule_test:
      - alertname: LogloomLagSecondsHigh
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
              topic: 't'
            exp_annotations:
              summary: 'group g is 10m 0s behind on t'
              runbook_url: docs/operate/alerts.md#logloomlagsecondshigh
  - interval: 1m
    input_series:
      - series: 'logloom_consumer_group_lag_records{instance="a:1",group="g",topic="t"}'
        values: '0+120x60'
    alert_rule_test:
      - alertname: LogloomLagKeepsIncreasing
        eval_time: 40m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
              topic: 't'
            exp_annotations:
              summary: 'the lag of group g on t is growing by 2 records per second'
              runbook_url: docs/operate/alerts.md#logloomlagkeepsincreasing
  - interval: 1m
    input_series:
      - series: 'logloom_consumer_group_stalled_members{instance="a:1",group="g"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomStalledMember
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: 'a:1'
              group: 'g'
            exp_annotations:
              summary: '1 members of group g are stalled'
              runbook_url: docs/operate/alerts.md#logloomstalledmember
  - interval: 1m
    input_series:
      - series: 'logloom_share_group_archived_total{instance="a:1",group="q"}'
        values: '0+1x20'
    alert_rule_test:
      - alertname: LogloomQueueGivesUp
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'q'
            exp_annotations:
              summary: 'queue q dropped 10 records without a dead letter'
              runbook_url: docs/operate/alerts.md#logloomqueuegivesup
  - interval: 1m
    input_series:
      - series: 'logloom_share_group_dead_lettered_total{instance="a:1",group="q"}'
        values: '0+1x20'
    alert_rule_test:
      - alertname: LogloomQueueDeadLetters
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'q'
            exp_annotations:
              summary: 'queue q dead-lettered 10 records'
              runbook_url: docs/operate/alerts.md#logloomqueuedeadletters
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="retried"}'
        values: '0+12x20'
    alert_rule_test:
      - alertname: LogloomHandlerFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'the handlers of g fail 0.2 times per second'
              runbook_url: docs/operate/alerts.md#logloomhandlerfailing
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="hung"}'
        values: '0+2x20'
    alert_rule_test:
      - alertname: LogloomHandlerHung
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'a handler or a process of g has stopped responding'
              runbook_url: docs/operate/alerts.md#logloomhandlerhung
  # One slow record of a consumer group is no hang, but the timeout of a queue is.
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="hung"}'
        values: '_x12 1x8'
      - series: 'logloom_build_info{instance="a:1"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomHandlerHung
        eval_time: 15m
        exp_alerts: []
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="share",kind="hung"}'
        values: '_x12 1x8'
      - series: 'logloom_build_info{instance="a:1"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomHandlerHung
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'a handler or a process of g has stopped responding'
              runbook_url: docs/operate/alerts.md#logloomhandlerhung
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="reassigned"}'
        values: '_x12 1x8'
      - series: 'logloom_build_info{instance="a:1"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomHandlerHung
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'a handler or a process of g has stopped responding'
              runbook_url: docs/operate/alerts.md#logloomhandlerhung
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="stopped"}'
        values: '_x12 1x8'
      - series: 'logloom_build_info{instance="a:1"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomConsumerStopped
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'a record stops or crashes the members of g'
              runbook_url: docs/operate/alerts.md#logloomconsumerstopped
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="paused"}'
        values: '0+2x40'
    alert_rule_test:
      - alertname: LogloomConsumerPaused
        eval_time: 35m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'g has been paused for 30 minutes while records wait'
              runbook_url: docs/operate/alerts.md#logloomconsumerpaused
  # The first failures count on a broker that has just started, but not on one that has just been added to Prometheus.
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="dead-lettered"}'
        values: '_ 94x8'
      - series: 'process_start_time_seconds{instance="a:1"}'
        values: '0x20'
    alert_rule_test:
      - alertname: LogloomGroupDeadLetters
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'group g dead-lettered 94 records'
              runbook_url: docs/operate/alerts.md#logloomgroupdeadletters
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="dead-lettered"}'
        values: '_x12 94x8'
      - series: 'process_start_time_seconds{instance="a:1"}'
        values: '0x20'
    alert_rule_test:
      - alertname: LogloomGroupDeadLetters
        eval_time: 15m
        exp_alerts: []
  - interval: 1m
    input_series:
      - series: 'logloom_consumer_group_expired_records{instance="a:1",group="g"}'
        values: '99x20'
    alert_rule_test:
      - alertname: LogloomGroupRecordsExpired
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'retention removed 99 unread records of group g'
              runbook_url: docs/operate/alerts.md#logloomgrouprecordsexpired
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="expired"}'
        values: '_x12 99x8'
      - series: 'logloom_build_info{instance="a:1"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomGroupRecordsExpired
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'retention removed 99 unread records of group g'
              runbook_url: docs/operate/alerts.md#logloomgrouprecordsexpired
  - interval: 1m
    input_series:
      - series: 'logloom_group_failures_total{instance="a:1",group="g",type="consumer",kind="topic-deleted"}'
        values: '_x12 1x8'
      - series: 'logloom_build_info{instance="a:1"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomConsumedTopicDeleted
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'g'
            exp_annotations:
              summary: 'a topic that g was reading has been deleted'
              runbook_url: docs/operate/alerts.md#logloomconsumedtopicdeleted
  - interval: 1m
    input_series:
      - series: 'logloom_share_group_expired_total{instance="a:1",group="q"}'
        values: '0+1x20'
    alert_rule_test:
      - alertname: LogloomQueueRecordsExpired
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              group: 'q'
            exp_annotations:
              summary: 'retention removed 10 unfinished records of queue q'
              runbook_url: docs/operate/alerts.md#logloomqueuerecordsexpired
  # A stopped broker is recognized in a job of any name, and other programs in that job are ignored.
  - interval: 1m
    input_series:
      - series: 'up{job="pods",instance="a:1"}'
        values: '1 1 0x120'
      - series: 'logloom_build_info{job="pods",instance="a:1"}'
        values: '1 1 stale'
      - series: 'up{job="pods",instance="another-program:1"}'
        values: '1 1 0x120'
    alert_rule_test:
      - alertname: LogloomBrokerDown
        eval_time: 2h
        exp_alerts:
          - exp_labels:
              severity: critical
              job: pods
              instance: 'a:1'
            exp_annotations:
              summary: 'a:1 cannot be scraped'
              runbook_url: docs/operate/alerts.md#logloombrokerdown
  # Neither an operator's switches, nor a node with a stale chain, nor a rolling restart is a reconfiguration loop.
  - interval: 1m
    input_series:
      - series: 'logloom_log_open_segment_index{job="old",instance="a:1"}'
        values: '100+5x20'
      - series: 'logloom_log_unplanned_segments_total{job="old",instance="a:1",reason="failover"}'
        values: '7x20'
      - series: 'logloom_log_unplanned_segments_total{job="new",instance="c:1",reason="failover"}'
        values: '0x10 3 6 9x10'
      - series: 'logloom_log_open_segment_index{job="old",instance="b:1"}'
        values: '90x20'
      - series: 'process_start_time_seconds{job="old",instance="a:1"}'
        values: '0x20'
      - series: 'logloom_log_open_segment_index{job="new",instance="c:1"}'
        values: '0x10 3 6 9x10'
      - series: 'process_start_time_seconds{job="new",instance="c:1"}'
        values: '0x10 660 720 780x10'
    alert_rule_test:
      - alertname: LogloomReconfigurationLoop
        eval_time: 15m
        exp_alerts: []
  # Failed jobs count until they are retried or discarded, also across a failover.
  - interval: 1m
    input_series:
      - series: 'logloom_jobs{job="one",instance="a:1",topic="mail",state="failed"}'
        values: '3x7 stale'
      - series: 'logloom_jobs{job="one",instance="b:1",topic="mail",state="failed"}'
        values: '_x8 3x5'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="retried",state="failed"}'
        values: '3x7 0x5'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="retried",state="waiting"}'
        values: '3x12'
    alert_rule_test:
      - alertname: LogloomJobsFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: one
              topic: mail
            exp_annotations:
              summary: 'job queue mail has 3 failed jobs'
              runbook_url: docs/operate/alerts.md#logloomjobsfailed
  # Waiting jobs are fine while one runs, quick ones are delivered, or the queue is paused.
  - interval: 1m
    input_series:
      - series: 'logloom_jobs{job="one",instance="a:1",topic="stuck",state="waiting"}'
        values: '7x20'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="new",state="waiting"}'
        values: '7x20'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="slow",state="waiting"}'
        values: '7x20'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="quick.v2",state="waiting"}'
        values: '7x20'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="paused",state="waiting"}'
        values: '7x20'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="_other",state="waiting"}'
        values: '7x20'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="stuck",state="running"}'
        values: '0x20'
      - series: 'logloom_share_group_delivered_total{job="one",instance="a:1",group="stuck.workers"}'
        values: '5x20'
      - series: 'logloom_jobs_paused{job="one",instance="a:1",topic="stuck"}'
        values: '0x20'
      - series: 'logloom_jobs{job="one",instance="a:1",topic="slow",state="running"}'
        values: '1x20'
      - series: 'logloom_share_group_delivered_total{job="one",instance="a:1",group="quick.v2.workers"}'
        values: '0+1x20'
      - series: 'logloom_jobs_paused{job="one",instance="a:1",topic="paused"}'
        values: '1x20'
    alert_rule_test:
      - alertname: LogloomJobsNotRunning
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: one
              topic: stuck
            exp_annotations:
              summary: '7 jobs are waiting in stuck, but none is running'
              runbook_url: docs/operate/alerts.md#logloomjobsnotrunning
          - exp_labels:
              severity: warning
              job: one
              topic: new
            exp_annotations:
              summary: '7 jobs are waiting in new, but none is running'
              runbook_url: docs/operate/alerts.md#logloomjobsnotrunning
  # A short delay is normal when many jobs are due at once.
  - interval: 1m
    input_series:
      - series: 'logloom_jobs_overdue_seconds{job="one",instance="a:1"}'
        values: '0+60x10'
      - series: 'logloom_jobs_overdue_seconds{job="two",instance="b:1"}'
        values: '5x10'
    alert_rule_test:
      - alertname: LogloomJobsOverdue
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: one
            exp_annotations:
              summary: 'a scheduled job was due 5m 0s ago and is not in its queue'
              runbook_url: docs/operate/alerts.md#logloomjobsoverdue
  # Only the cluster above 90% is reported.
  - interval: 1m
    input_series:
      - series: 'logloom_jobs_usage_ratio{job="one",instance="a:1"}'
        values: '0.95x10'
      - series: 'logloom_jobs_usage_ratio{job="two",instance="b:1"}'
        values: '0.8x10'
    alert_rule_test:
      - alertname: LogloomJobsNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: one
            exp_annotations:
              summary: 'jobs use 95% of jobsBytesMax'
              runbook_url: docs/operate/alerts.md#logloomjobsnearlimit
  # The kinds of state count together.
  - interval: 1m
    input_series:
      - series: 'logloom_state_heap_bytes{job="one",instance="a:1",kind="topics"}'
        values: '40x10'
      - series: 'logloom_state_heap_bytes{job="one",instance="a:1",kind="groups"}'
        values: '50x10'
      - series: 'logloom_state_heap_limit_bytes{job="one",instance="a:1"}'
        values: '100x10'
      - series: 'logloom_state_heap_bytes{job="two",instance="b:1",kind="groups"}'
        values: '50x10'
      - series: 'logloom_state_heap_limit_bytes{job="two",instance="b:1"}'
        values: '100x10'
    alert_rule_test:
      - alertname: LogloomStateNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: one
            exp_annotations:
              summary: 'the state takes 90% of the heap that it may use'
              runbook_url: docs/operate/alerts.md#logloomstatenearlimit
  # One denied run is enough, but missed runs do not count.
  - interval: 1m
    input_series:
      - series: 'logloom_jobs_skipped_total{job="one",instance="a:1",reason="denied"}'
        values: '0x5 1x30'
      - series: 'logloom_jobs_skipped_total{job="two",instance="b:1",reason="denied"}'
        values: '0x35'
      - series: 'logloom_jobs_skipped_total{job="two",instance="b:1",reason="missed"}'
        values: '0+1x35'
    alert_rule_test:
      - alertname: LogloomJobsDenied
        eval_time: 30m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: one
            exp_annotations:
              summary: 'a repeating job was skipped, because its owner may not write to the topic'
              runbook_url: docs/operate/alerts.md#logloomjobsdenied
  # A queue's first sample counts, unless its series only moved to another broker.
  - interval: 1m
    input_series:
      - series: 'logloom_transactions_open{job="one",instance="a:1"}'
        values: '0x20'
      - series: 'logloom_share_group_archived_total{job="one",instance="a:1",group="new"}'
        values: '_x12 2x8'
      - series: 'logloom_transactions_open{job="two",instance="b:1"}'
        values: '_x12 0x8'
      - series: 'logloom_share_group_archived_total{job="two",instance="b:1",group="moved"}'
        values: '_x12 7x8'
    alert_rule_test:
      - alertname: LogloomQueueGivesUp
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: one
              group: new
            exp_annotations:
              summary: 'queue new dropped 2 records without a dead letter'
              runbook_url: docs/operate/alerts.md#logloomqueuegivesup
  # Each directory alerts on its own, and the data directory only once.
  - interval: 1m
    input_series:
      - series: 'logloom_storage_disk_free_bytes{instance="a:1"}'
        values: '1048576x90'
      - series: 'logloom_log_dir_free_bytes{instance="a:1",node="n1",path="/data"}'
        values: '1048576x90'
      - series: 'logloom_log_dir_free_bytes{instance="a:1",node="n1",path="/mnt/a"}'
        values: '20000000000-100000000x90'
      - series: 'logloom_log_dir_online{instance="a:1",node="n1",path="/mnt/a"}'
        values: '1x90'
      - series: 'logloom_log_dir_online{instance="a:1",node="n1",path="/mnt/b"}'
        values: '0x90'
      - series: 'logloom_log_dir_io_pending_seconds{instance="a:1",node="n1",path="/mnt/a"}'
        values: '0 0 0 0 0 45'
      - series: 'logloom_log_dir_io_errors_total{instance="a:1",node="n1",path="/mnt/a"}'
        values: '0 0 0 0 3 3'
    alert_rule_test:
      - alertname: LogloomDiskHung
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: 'a:1', node: n1, path: /mnt/a }
            exp_annotations:
              summary: 'I/O in /mnt/a on node n1 has been pending for 45s'
              runbook_url: docs/operate/alerts.md#logloomdiskhung
      - alertname: LogloomDiskErrors
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: 'a:1', node: n1, path: /mnt/a }
            exp_annotations:
              summary: 'I/O in /mnt/a on node n1 is failing'
              runbook_url: docs/operate/alerts.md#logloomdiskerrors
      - alertname: LogloomDiskFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: 'a:1', node: n1, path: /data }
            exp_annotations:
              summary: 'the disk of /data on node n1 has 1MiB free'
              runbook_url: docs/operate/alerts.md#logloomdiskfull
      - alertname: LogloomDiskWillFill
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: warning, instance: 'a:1', node: n1, path: /mnt/a }
            exp_annotations:
              summary: 'the disk of /mnt/a on node n1 will be full within four hours'
              runbook_url: docs/operate/alerts.md#logloomdiskwillfill
      - alertname: LogloomLogDirOffline
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: 'a:1', node: n1, path: /mnt/b }
            exp_annotations:
              summary: 'the log directory /mnt/b on node n1 is offline'
              runbook_url: docs/operate/alerts.md#logloomlogdiroffline
  # Nothing fires on a healthy broker.
  - interval: 1m
    input_series:
      - series: 'up{job="logloom",instance="a:1"}'
        values: '1x60'
      - series: 'logloom_log_available{instance="a:1"}'
        values: '1x60'
      - series: 'logloom_log_damaged_ranges{instance="a:1"}'
        values: '0x60'
      - series: 'logloom_consumer_group_lag_seconds{instance="a:1",group="g",topic="t"}'
        values: '3x60'
      - series: 'logloom_consumer_group_lag_records{instance="a:1",group="g",topic="t"}'
        values: '0 50 0 50 0 50 0 50 0 50 0 50 0 50 0 50 0 50 0 50 0 50 0 50 0 50 0 50'
      - series: 'logloom_storage_disk_free_bytes{instance="a:1"}'
        values: '100000000x60'
    alert_rule_test:
      - alertname: LogloomBrokerDown
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomLogUnavailable
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomLogDamaged
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomUnderReplicated
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomUnderMinReplicas
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomFsyncSlow
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomReconfigurationLoop
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomRequestErrors
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomDiskWillFill
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomCertExpiring
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomEventLoopBlocked
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomShedding
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomCanaryLost
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomLagSecondsHigh
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomLagKeepsIncreasing
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomStalledMember
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomHandlerFailing
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomHandlerHung
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomConsumerStopped
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomConsumerPaused
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomGroupDeadLetters
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomGroupRecordsExpired
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomConsumedTopicDeleted
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomQueueGivesUp
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomQueueDeadLetters
        eval_time: 25m
        exp_alerts: []
      - alertname: LogloomQueueRecordsExpired
        eval_time: 25m
        exp_alerts: []
