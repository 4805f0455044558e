# Generated from panels.ts by "npm run observability".
groups:
  - name: circlet
    rules:
      - alert: CircletNobodyServes
        expr: "(group by (namespace) (last_over_time(circlet_ready[1d]) or circlet_alarm_time) unless on (namespace) circlet_ready == 1) or absent(group by (namespace) (last_over_time(circlet_ready[1d]) or circlet_alarm_time))"
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "No coordinator is ready to serve requests."
          runbook: docs/operations/alerts.md#circletnobodyserves
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletnobodyserves
      - alert: CircletBusDown
        expr: "max by (namespace) (circlet_bus_connected) == 0"
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "No process can reach NATS."
          runbook: docs/operations/alerts.md#circletbusdown
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletbusdown
      - alert: CircletNatsServerLost
        expr: "max by (namespace) (circlet_alarm_active{event=\"nats_server_lost\"}) == 1"
        for: 0m
        labels:
          severity: ticket
        annotations:
          summary: "A NATS server is unreachable, or cut off from the others."
          runbook: docs/operations/alerts.md#circletnatsserverlost
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletnatsserverlost
      - alert: CircletClientsRefused
        expr: "max by (namespace) (circlet_alarm_active{event=\"clients_refused\"}) == 1"
        for: 0m
        labels:
          severity: page
        annotations:
          summary: "Most clients fail the TLS handshake or get 401."
          runbook: docs/operations/alerts.md#circletclientsrefused
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletclientsrefused
      - alert: CircletCoordinatorDown
        expr: "circlet_ready == 0 or (last_over_time(circlet_ready[1d]) and on (namespace, job, instance) up == 0)"
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "A coordinator is down or not ready."
          runbook: docs/operations/alerts.md#circletcoordinatordown
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletcoordinatordown
      - alert: CircletKeysUnavailable
        expr: "max by (namespace) (circlet_unavailable and on (namespace, instance) circlet_ready == 1) > 0"
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "Some keys cannot be written, read or used atomically."
          runbook: docs/operations/alerts.md#circletkeysunavailable
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletkeysunavailable
      - alert: CircletRequestsFail
        expr: "sum by (namespace) (rate(circlet_quorum_count_total{circlet_quorum_outcome=~\"quorum_unavailable|timeout|internal\"}[5m])) / sum by (namespace) (rate(circlet_quorum_count_total[5m])) > 0.001 or sum by (namespace) (rate(circlet_request_duration_count{circlet_outcome=\"failed\"}[5m])) / sum by (namespace) (rate(circlet_request_duration_count[5m])) > 0.001"
        for: 5m
        labels:
          severity: page
        annotations:
          summary: "More than 0.1% of requests fail."
          runbook: docs/operations/alerts.md#circletrequestsfail
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletrequestsfail
      - alert: CircletRequestsSlow
        expr: "histogram_quantile(0.99, sum by (namespace, le) (rate(circlet_request_duration_bucket{circlet_operation=~\"get|put|delete|batch|atomic_(get|put|delete|patch)\"}[5m]))) > 0.5"
        for: 10m
        labels:
          severity: page
        annotations:
          summary: "The p99 request latency exceeds 0.5 s."
          runbook: docs/operations/alerts.md#circletrequestsslow
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletrequestsslow
      - alert: CircletNodeSlow
        expr: "max by (namespace, circlet_node) (avg_over_time(circlet_replica_slow[5m])) > 0.5"
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "A storage node is far slower than the others."
          runbook: docs/operations/alerts.md#circletnodeslow
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletnodeslow
      - alert: CircletMemberDown
        expr: "max by (namespace) (circlet_member_count{circlet_member_state=\"down\"}) > 0"
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "A storage node is unreachable."
          runbook: docs/operations/alerts.md#circletmemberdown
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletmemberdown
      - alert: CircletDrainRefused
        expr: "max by (namespace) (circlet_alarm_active{event=\"drain_refused\"}) == 1"
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "A storage node is told to leave but cannot. Kubernetes kills it when its grace period ends."
          runbook: docs/operations/alerts.md#circletdrainrefused
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletdrainrefused
      - alert: CircletMajorityLost
        expr: "time() - max by (namespace) (circlet_majority_lost_time) < 86400"
        for: 0m
        labels:
          severity: page
        annotations:
          summary: "A majority of a vnode’s replicas lost data, so atomic keys may have gone back."
          runbook: docs/operations/alerts.md#circletmajoritylost
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletmajoritylost
      - alert: CircletBackupOverdue
        expr: "time() - (max by (namespace) (circlet_backup_complete_time) > 0 or max_over_time(timestamp(max by (namespace) (circlet_backup_complete_time) > 0)[15d:10m]) or min_over_time(timestamp(max by (namespace) (circlet_backup_complete_time))[15d:10m])) > 1.5 * max by (namespace) (circlet_backup_interval)"
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "The cluster has made no complete backup for 1.5 backup intervals."
          runbook: docs/operations/alerts.md#circletbackupoverdue
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletbackupoverdue
      - alert: CircletCredentialExpires
        expr: "min by (namespace, circlet_credential_kind, circlet_credential_name) (circlet_credential_expiry_time{circlet_credential_kind=\"token\"} - 14 * 86400 or circlet_credential_expiry_time - 30 * 86400) < time()"
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "A certificate or CA expires within 30 days, or a token within 14."
          runbook: docs/operations/alerts.md#circletcredentialexpires
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletcredentialexpires
      - alert: CircletHintsOld
        expr: "max by (namespace) (circlet_hint_age) > 3600 and on (namespace) max by (namespace) (circlet_member_count{circlet_member_state=\"down\"}) == 0"
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "Hints are over an hour old although no node is down."
          runbook: docs/operations/alerts.md#circlethintsold
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circlethintsold
      - alert: CircletIntentStuck
        expr: "max by (namespace) (circlet_intent_age) > 60"
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "A transaction cannot be finished, and blocks its keys."
          runbook: docs/operations/alerts.md#circletintentstuck
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletintentstuck
      - alert: CircletStoreMissing
        expr: "circlet_store_missing == 1"
        for: 0m
        labels:
          severity: page
        annotations:
          summary: "A storage node’s files were deleted or replaced. Do not restart it before you have saved its data."
          runbook: docs/operations/alerts.md#circletstoremissing
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletstoremissing
      - alert: CircletDiskFull
        expr: "circlet_disk_available < 1e9"
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "A storage node has less than 1 GB of free disk space."
          runbook: docs/operations/alerts.md#circletdiskfull
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletdiskfull
      - alert: CircletDiskFilling
        expr: "predict_linear(circlet_disk_available[1d], 7 * 86400) < 0"
        for: 6h
        labels:
          severity: ticket
        annotations:
          summary: "A storage node’s disk will be full within a week."
          runbook: docs/operations/alerts.md#circletdiskfilling
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletdiskfilling
      - alert: CircletTransfersStuck
        expr: "sum by (namespace) (circlet_transfer_count) > 0 and sum by (namespace) (delta(circlet_transfer_count[30m])) >= 0"
        for: 30m
        labels:
          severity: ticket
        annotations:
          summary: "A move or refill is making no progress."
          runbook: docs/operations/alerts.md#circlettransfersstuck
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circlettransfersstuck
      - alert: CircletReapingStuck
        expr: "max by (namespace, circlet_reap_obstacle) (circlet_reap_blocked) == 1"
        for: 3d
        labels:
          severity: ticket
        annotations:
          summary: "Reap rounds have been blocked for three days."
          runbook: docs/operations/alerts.md#circletreapingstuck
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletreapingstuck
      - alert: CircletAlarm
        expr: "time() - circlet_alarm_time < 3600"
        for: 0m
        labels:
          severity: ticket
        annotations:
          summary: "A process logged an error in the last hour, or has an alarm that lasts."
          runbook: docs/operations/alerts.md#circletalarm
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletalarm
      - alert: CircletClockOff
        expr: "abs(circlet_clock_offset) > 0.1"
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "A coordinator’s clock is more than 0.1 s off."
          runbook: docs/operations/alerts.md#circletclockoff
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletclockoff
      - alert: CircletEventLoopLate
        expr: "nodejs_eventloop_lag_seconds{quantile=\"0.99\"} > 0.1 and on (namespace, job, instance) circlet_alarm_time"
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "A process’s event loop lags by more than 0.1 s."
          runbook: docs/operations/alerts.md#circleteventlooplate
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circleteventlooplate
      - alert: CircletPodRestarts
        expr: "changes(process_start_time_seconds[1h]) > 3 and on (namespace, job, instance) circlet_alarm_time"
        for: 0m
        labels:
          severity: ticket
        annotations:
          summary: "A process restarted more than three times in an hour."
          runbook: docs/operations/alerts.md#circletpodrestarts
          runbook_url: https://git.example.org/circlet/blob/main/docs/operations/alerts.md#circletpodrestarts
