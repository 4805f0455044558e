apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: coordinator
  namespace: circlet-staging
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-staging
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-staging
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: circlet-scale-reader
  namespace: circlet-staging
rules:
- apiGroups:
  - apps
  resourceNames:
  - storage
  resources:
  - statefulsets
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
- apiGroups:
  - ""
  resources:
  - namespaces
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - pods/eviction
  verbs:
  - create
- apiGroups:
  - ""
  resources:
  - events
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: circlet-scale-reader
  namespace: circlet-staging
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: circlet-scale-reader
subjects:
- kind: ServiceAccount
  name: storage
  namespace: circlet-staging
---
apiVersion: v1
data:
  alerts.yaml: |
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
kind: ConfigMap
metadata:
  name: circlet-alerts
  namespace: circlet-staging
---
apiVersion: v1
data:
  converging.json: |
    {
      "uid": "circlet-converging",
      "title": "Circlet: replication",
      "tags": [
        "circlet"
      ],
      "schemaVersion": 39,
      "editable": true,
      "refresh": "30s",
      "time": {
        "from": "now-3h",
        "to": "now"
      },
      "templating": {
        "list": [
          {
            "name": "source",
            "label": "Prometheus",
            "type": "datasource",
            "query": "prometheus"
          },
          {
            "name": "namespace",
            "label": "Namespace",
            "type": "query",
            "datasource": {
              "type": "prometheus",
              "uid": "$source"
            },
            "query": "label_values(circlet_alarm_time, namespace)",
            "refresh": 2,
            "sort": 1
          }
        ]
      },
      "panels": [
        {
          "id": 1,
          "type": "timeseries",
          "title": "Hints",
          "description": "Writes stored for other nodes. Delivery starts when the target returns.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_hint_count{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 2,
          "type": "timeseries",
          "title": "Oldest hint",
          "description": "How long an owner has been missing a write.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_hint_age{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 3,
          "type": "timeseries",
          "title": "Oldest intent",
          "description": "How long an unfinished transaction has held a key.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_intent_age{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 4,
          "type": "timeseries",
          "title": "Rows repaired",
          "description": "Rows that anti-entropy compared and updated. The rate is low unless a node was down.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "rate(circlet_repair_repaired_total{namespace=\"$namespace\"}[$__rate_interval])",
              "legendFormat": "repaired {{circlet_pod}}"
            },
            {
              "refId": "B",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "rate(circlet_repair_compared_total{namespace=\"$namespace\"}[$__rate_interval])",
              "legendFormat": "compared {{circlet_pod}}"
            }
          ]
        },
        {
          "id": 5,
          "type": "timeseries",
          "title": "Vnodes to fetch",
          "description": "Remaining transfers of a move or refill. The number should fall to 0.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_transfer_count{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 6,
          "type": "timeseries",
          "title": "Traffic between processes",
          "description": "Bytes sent over NATS, by purpose.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "Bps",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "sum by (circlet_traffic) (rate(circlet_traffic_size_total{namespace=\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{circlet_traffic}}"
            }
          ]
        },
        {
          "id": 7,
          "type": "timeseries",
          "title": "Rows awaiting a reap round",
          "description": "Rows with tombstones or superseded history. Each round clears most of them.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 24,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_reap_row_count{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        }
      ]
    }
  filling.json: |
    {
      "uid": "circlet-filling",
      "title": "Circlet: capacity",
      "tags": [
        "circlet"
      ],
      "schemaVersion": 39,
      "editable": true,
      "refresh": "30s",
      "time": {
        "from": "now-3h",
        "to": "now"
      },
      "templating": {
        "list": [
          {
            "name": "source",
            "label": "Prometheus",
            "type": "datasource",
            "query": "prometheus"
          },
          {
            "name": "namespace",
            "label": "Namespace",
            "type": "query",
            "datasource": {
              "type": "prometheus",
              "uid": "$source"
            },
            "query": "label_values(circlet_alarm_time, namespace)",
            "refresh": 2,
            "sort": 1
          }
        ]
      },
      "panels": [
        {
          "id": 1,
          "type": "timeseries",
          "title": "Free space",
          "description": "A node with a full disk takes no new values.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "bytes",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_disk_available{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 2,
          "type": "timeseries",
          "title": "Free space in a week",
          "description": "Extrapolated from the last day. Below 0, the disk will be full by then.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "bytes"
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "predict_linear(circlet_disk_available{namespace=\"$namespace\"}[1d], 7 * 86400)",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 3,
          "type": "timeseries",
          "title": "Store size",
          "description": "The size of each node’s SQLite file.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "bytes",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_store_size{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 4,
          "type": "timeseries",
          "title": "Keys",
          "description": "Nodes of equal weight should have similar counts.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_store_live_keys{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 5,
          "type": "timeseries",
          "title": "Hint size",
          "description": "Hints fill the disks of running nodes while other nodes are down.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "bytes",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_hint_size{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 6,
          "type": "timeseries",
          "title": "Backup age",
          "description": "Time since the newest complete cluster backup began. Without one, only the limit is shown.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "time() - max(circlet_backup_complete_time{namespace=\"$namespace\"} > 0)",
              "legendFormat": "age"
            },
            {
              "refId": "B",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "1.5 * max(circlet_backup_interval{namespace=\"$namespace\"})",
              "legendFormat": "limit"
            }
          ]
        },
        {
          "id": 7,
          "type": "timeseries",
          "title": "Memory",
          "description": "Resident memory of each process.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 24,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "bytes",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "process_resident_memory_bytes{namespace=\"$namespace\"} and on (namespace, job, instance) circlet_alarm_time",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        }
      ]
    }
  serving.json: |
    {
      "uid": "circlet-serving",
      "title": "Circlet: requests",
      "tags": [
        "circlet"
      ],
      "schemaVersion": 39,
      "editable": true,
      "refresh": "30s",
      "time": {
        "from": "now-3h",
        "to": "now"
      },
      "templating": {
        "list": [
          {
            "name": "source",
            "label": "Prometheus",
            "type": "datasource",
            "query": "prometheus"
          },
          {
            "name": "namespace",
            "label": "Namespace",
            "type": "query",
            "datasource": {
              "type": "prometheus",
              "uid": "$source"
            },
            "query": "label_values(circlet_alarm_time, namespace)",
            "refresh": 2,
            "sort": 1
          }
        ]
      },
      "panels": [
        {
          "id": 1,
          "type": "timeseries",
          "title": "Requests",
          "description": "Client requests per second, by operation.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "reqps",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "sum by (circlet_operation) (rate(circlet_request_duration_count{namespace=\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{circlet_operation}}"
            }
          ]
        },
        {
          "id": 2,
          "type": "timeseries",
          "title": "Failed requests",
          "description": "The share of responses with a 5xx status. 4xx responses are client errors and do not count.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "percentunit",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "sum(rate(circlet_request_duration_count{namespace=\"$namespace\",circlet_outcome=\"failed\"}[$__rate_interval])) / sum(rate(circlet_request_duration_count{namespace=\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "failed"
            }
          ]
        },
        {
          "id": 3,
          "type": "timeseries",
          "title": "Unavailable keys",
          "description": "The share of keys for which each kind of request fails, on the coordinator that is worst off.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "percentunit",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "max by (circlet_use) (circlet_unavailable{namespace=\"$namespace\"})",
              "legendFormat": "{{circlet_use}}"
            }
          ]
        },
        {
          "id": 4,
          "type": "timeseries",
          "title": "Request latency",
          "description": "Median and p99, by operation.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "histogram_quantile(0.99, sum by (le, circlet_operation) (rate(circlet_request_duration_bucket{namespace=\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99 {{circlet_operation}}"
            },
            {
              "refId": "B",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "histogram_quantile(0.5, sum by (le, circlet_operation) (rate(circlet_request_duration_bucket{namespace=\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p50 {{circlet_operation}}"
            }
          ]
        },
        {
          "id": 5,
          "type": "timeseries",
          "title": "Quorum outcomes",
          "description": "Any outcome other than \"met\" means that replicas were missing, slow or stale, or the request was refused.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "reqps",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "sum by (circlet_quorum_outcome) (rate(circlet_quorum_count_total{namespace=\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{circlet_quorum_outcome}}"
            }
          ]
        },
        {
          "id": 6,
          "type": "timeseries",
          "title": "Members",
          "description": "Members by state. Other nodes cannot reach a member that is suspect or down.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "max by (circlet_member_state) (circlet_member_count{namespace=\"$namespace\"})",
              "legendFormat": "{{circlet_member_state}}"
            }
          ]
        },
        {
          "id": 7,
          "type": "timeseries",
          "title": "Requests in flight",
          "description": "Requests that are waiting for replicas.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 24,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "circlet_request_active{namespace=\"$namespace\"}",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        }
      ]
    }
  slow.json: |
    {
      "uid": "circlet-slow",
      "title": "Circlet: latency",
      "tags": [
        "circlet"
      ],
      "schemaVersion": 39,
      "editable": true,
      "refresh": "30s",
      "time": {
        "from": "now-3h",
        "to": "now"
      },
      "templating": {
        "list": [
          {
            "name": "source",
            "label": "Prometheus",
            "type": "datasource",
            "query": "prometheus"
          },
          {
            "name": "namespace",
            "label": "Namespace",
            "type": "query",
            "datasource": {
              "type": "prometheus",
              "uid": "$source"
            },
            "query": "label_values(circlet_alarm_time, namespace)",
            "refresh": 2,
            "sort": 1
          }
        ]
      },
      "panels": [
        {
          "id": 1,
          "type": "timeseries",
          "title": "Replica latency",
          "description": "Measured by the coordinators. An outlier is a slow node or a slow link.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "histogram_quantile(0.99, sum by (le, circlet_node) (rate(circlet_replica_call_duration_bucket{namespace=\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99 {{circlet_node}}"
            }
          ]
        },
        {
          "id": 2,
          "type": "timeseries",
          "title": "Slow nodes",
          "description": "The share of the coordinators that call a node slow.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 0,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "percentunit",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "avg by (circlet_node) (circlet_replica_slow{namespace=\"$namespace\"})",
              "legendFormat": "{{circlet_node}}"
            }
          ]
        },
        {
          "id": 3,
          "type": "timeseries",
          "title": "Commit latency",
          "description": "Every write waits for a commit on W replicas.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "histogram_quantile(0.99, sum by (le, circlet_pod) (rate(circlet_commit_duration_bucket{namespace=\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99 {{circlet_pod}}"
            }
          ]
        },
        {
          "id": 4,
          "type": "timeseries",
          "title": "Commit group size",
          "description": "Events per commit. The number grows with load.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 8,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "ceil(histogram_quantile(0.5, sum by (le, circlet_pod) (rate(circlet_commit_events_bucket{namespace=\"$namespace\"}[$__rate_interval]))))",
              "legendFormat": "p50 {{circlet_pod}}"
            }
          ]
        },
        {
          "id": 5,
          "type": "timeseries",
          "title": "Event loop lag",
          "description": "Lag means that the process lacks CPU time, or that one task ran long.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "nodejs_eventloop_lag_seconds{namespace=\"$namespace\",quantile=\"0.99\"} and on (namespace, job, instance) circlet_alarm_time",
              "legendFormat": "p99 {{circlet_pod}}"
            }
          ]
        },
        {
          "id": 6,
          "type": "timeseries",
          "title": "CPU",
          "description": "As a share of one core, because each process works on one thread.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 16,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "percentunit",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "rate(process_cpu_seconds_total{namespace=\"$namespace\"}[$__rate_interval]) and on (namespace, job, instance) circlet_alarm_time",
              "legendFormat": "{{circlet_pod}}"
            }
          ]
        },
        {
          "id": 7,
          "type": "timeseries",
          "title": "Siblings",
          "description": "Siblings found per read. Many siblings slow requests down, and clients must merge them.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 0,
            "y": 24,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "ceil(histogram_quantile(0.99, sum by (le) (rate(circlet_sibling_count_bucket{namespace=\"$namespace\"}[$__rate_interval]))))",
              "legendFormat": "p99"
            }
          ]
        },
        {
          "id": 8,
          "type": "timeseries",
          "title": "Wait for a turn",
          "description": "How long requests waited in a coordinator, for busy nodes or for a busy key.",
          "datasource": {
            "type": "prometheus",
            "uid": "$source"
          },
          "gridPos": {
            "x": 12,
            "y": 24,
            "w": 12,
            "h": 8
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s",
              "min": 0
            },
            "overrides": []
          },
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi",
              "sort": "desc"
            }
          },
          "targets": [
            {
              "refId": "A",
              "datasource": {
                "type": "prometheus",
                "uid": "$source"
              },
              "expr": "histogram_quantile(0.99, sum by (le, circlet_wait_cause) (rate(circlet_request_wait_duration_bucket{namespace=\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99 {{circlet_wait_cause}}"
            }
          ]
        }
      ]
    }
kind: ConfigMap
metadata:
  labels:
    grafana_dashboard: "1"
  name: circlet-dashboards
  namespace: circlet-staging
---
apiVersion: v1
data:
  CIRCLET_OIDC_ISSUER: https://login.example.org
  OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318
  OTEL_TRACES_SAMPLER: parentbased_traceidratio
  OTEL_TRACES_SAMPLER_ARG: "1"
  RESTORE_BACKUP: ""
kind: ConfigMap
metadata:
  name: circlet-defaults-7ht56f7h46
  namespace: circlet-staging
---
apiVersion: v1
data:
  CIRCLET_CLUSTER: circlet
  CIRCLET_INITIAL_MEMBERS: storage-0,storage-1,storage-2
  CIRCLET_NATS_SERVERS: nats://nats-0.nats:4222,nats://nats-1.nats:4222,nats://nats-2.nats:4222
  CIRCLET_VNODES: "256"
  RESTORE_FROM: $(BACKUPS)
kind: ConfigMap
metadata:
  name: circlet-fc64ggd62m
  namespace: circlet-staging
---
apiVersion: v1
data:
  config.yaml: |
    # Jaeger keeps a number of traces, whatever their size. A put takes 10 kB, and a large transaction or batch a hundred times
    # as much. So while memory is short, Jaeger stores only the HTTP span of each request. Those small traces push the large
    # ones out, and it then stores all spans again.
    extensions:
      jaeger_storage:
        backends:
          traces:
            memory:
              max_traces: 10000
      jaeger_query:
        storage:
          traces: traces
      healthcheckv2:
        use_v2: true
        http:
          endpoint: ${env:JAEGER_LISTEN_HOST}:13133
    receivers:
      otlp:
        protocols:
          grpc:
            endpoint: ${env:JAEGER_LISTEN_HOST}:4317
          http:
            endpoint: ${env:JAEGER_LISTEN_HOST}:4318
    processors:
      batch: {}
      # A filter drops the spans that match.
      filter/keep-http:
        traces:
          span: ['attributes["http.request.method"] == nil']
      filter/keep-others:
        traces:
          span: ['attributes["http.request.method"] != nil']
      # It refuses spans above 500 MiB, which is limit_mib less spike_limit_mib. It first collects garbage, so that only
      # stored traces count.
      memory_limiter:
        check_interval: 1s
        limit_mib: 750
        spike_limit_mib: 250
        min_gc_interval_when_soft_limited: 0s
    exporters:
      jaeger_storage_exporter:
        trace_storage: traces
    service:
      extensions: [jaeger_storage, jaeger_query, healthcheckv2]
      pipelines:
        traces/http:
          receivers: [otlp]
          processors: [filter/keep-http, batch]
          exporters: [jaeger_storage_exporter]
        traces/others:
          receivers: [otlp]
          # After "batch", a refusal does not reach the sender, which would send its HTTP spans again.
          processors: [filter/keep-others, batch, memory_limiter]
          exporters: [jaeger_storage_exporter]
kind: ConfigMap
metadata:
  name: circlet-jaeger-547f5tfm7b
  namespace: circlet-staging
---
apiVersion: v1
data:
  nats.conf: |
    # Core NATS only, without persistence. The syntax is valid from nats-server 2.9 on, but run 2.14 or later.

    # During a rotation, keys.conf overrides these with a second nkey for each role. NATS has no optional variables, so
    # the defaults are keys that no signature matches: Ed25519 has no point with y = 2 or y = 7.
    NEXT_STORAGE_NKEY: "UABAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAHWN"
    NEXT_COORDINATOR_NKEY: "UADQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAYPB"
    # The Secret "circlet-nats-keys" defines STORAGE_NKEY, COORDINATOR_NKEY, ROUTE_PASSWORD and ROUTES.
    include "../../secrets/nats/keys.conf"

    server_name: $SERVER_NAME
    listen: "0.0.0.0:4222"
    http: "0.0.0.0:8222"
    pid_file: "/run/nats/nats.pid"
    max_payload: 1MB
    # Missed pings are the only sign of a frozen peer.
    ping_interval: "5s"
    ping_max: 2
    write_deadline: "5s"
    lame_duck_grace_period: "2s"
    lame_duck_duration: "30s"

    # TLS for clients, and below for routes between servers. The file is empty unless components/nats-tls replaces
    # it.
    include "tls.conf"

    # The servers tell clients each other's addresses, so that a client can change servers without DNS.
    cluster {
      name: circlet
      include "tls.conf"
      include "routes.conf"
      listen: "0.0.0.0:6222"
      # Without TLS or a password, any process that reaches this port could publish on every subject.
      authorization { user: circlet, password: $ROUTE_PASSWORD }
      routes: $ROUTES
    }

    # Each role may use only its own subjects. A test compares these lists with "permissionsOf" in
    # shared/src/protocol/permissions.ts.
    STORAGE_PERMISSIONS: {
      publish: ["circlet.circlet.peer.*", "circlet.circlet.reply.*", "circlet.circlet.discover"]
      subscribe: ["circlet.circlet.request.*", "circlet.circlet.peer.*", "circlet.circlet.discover", "circlet.circlet.undelivered.storage.>"]
    }
    COORDINATOR_PERMISSIONS: {
      publish: ["circlet.circlet.request.*", "circlet.circlet.discover"]
      subscribe: ["circlet.circlet.reply.*", "circlet.circlet.undelivered.coordinator.>"]
    }
    authorization {
      users: [
        { nkey: $STORAGE_NKEY, permissions: $STORAGE_PERMISSIONS }
        { nkey: $NEXT_STORAGE_NKEY, permissions: $STORAGE_PERMISSIONS }
        { nkey: $COORDINATOR_NKEY, permissions: $COORDINATOR_PERMISSIONS }
        { nkey: $NEXT_COORDINATOR_NKEY, permissions: $COORDINATOR_PERMISSIONS }
      ]
    }
  routes.conf: |
    # Routes need the password. The component "nats-tls" replaces this file.
  tls.conf: |
    # No TLS. The component "nats-tls" replaces this file.
kind: ConfigMap
metadata:
  name: nats-2h76mgbck9
  namespace: circlet-staging
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: circlet
  namespace: circlet-staging
spec:
  ports:
  - name: http
    port: 80
    targetPort: http
  - appProtocol: https
    name: https
    port: 443
    targetPort: http
  selector:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: circlet-admin
  namespace: circlet-staging
spec:
  ports:
  - name: admin
    port: 8180
    targetPort: admin
  selector:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: tracing
    app.kubernetes.io/name: jaeger
  name: jaeger
  namespace: circlet-staging
spec:
  ports:
  - name: otlp
    port: 4318
    targetPort: otlp
  - name: ui
    port: 16686
    targetPort: ui
  selector:
    app.kubernetes.io/component: tracing
    app.kubernetes.io/name: jaeger
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-staging
spec:
  clusterIP: None
  ports:
  - name: client
    port: 4222
    targetPort: client
  - name: route
    port: 6222
    targetPort: route
  - name: monitor
    port: 8222
    targetPort: monitor
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-staging
spec:
  clusterIP: None
  ports:
  - name: metrics
    port: 9464
    targetPort: metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: backup-reader
    app.kubernetes.io/name: circlet
  name: backup-reader
  namespace: circlet-staging
spec:
  replicas: 0
  selector:
    matchLabels:
      app.kubernetes.io/component: backup-reader
      app.kubernetes.io/name: circlet
  template:
    metadata:
      labels:
        app.kubernetes.io/component: backup-reader
        app.kubernetes.io/name: circlet
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - node
        - -e
        - setInterval(() => {}, 3_600_000)
        env:
        - name: TMPDIR
          value: /scratch
        image: registry.example.org/circlet-coordinator:0.8.0
        name: circlet
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /backups
          name: backups
          readOnly: true
        - mountPath: /scratch
          name: scratch
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 1
      volumes:
      - name: backups
        persistentVolumeClaim:
          claimName: circlet-backups
      - emptyDir:
          sizeLimit: 20Gi
        name: scratch
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: coordinator
  namespace: circlet-staging
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: coordinator
      app.kubernetes.io/name: circlet
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      annotations:
        prometheus.io/port: "9464"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/component: coordinator
        app.kubernetes.io/name: circlet
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
        - name: CIRCLET_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: CIRCLET_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: CIRCLET_HOST
          value: 0.0.0.0
        - name: CIRCLET_ADMIN_LISTEN
          value: 0.0.0.0:8180
        - name: CIRCLET_METRICS_HOST
          value: 0.0.0.0
        - name: CIRCLET_METRICS_PORT
          value: "9464"
        - name: CIRCLET_STOP_DELAY_SECONDS
          value: "10"
        - name: CIRCLET_SECRETS_FILE
          value: /secrets/cluster/secrets
        - name: CIRCLET_ACCESS_FILE
          value: /secrets/access/access.json
        - name: CIRCLET_NATS_NKEY_FILE
          value: /secrets/nats/seed
        - name: CIRCLET_JAEGER_URL
          value: http://localhost:16686
        - name: CIRCLET_TLS_CERT_FILE
          value: /secrets/https/tls.crt
        - name: CIRCLET_TLS_KEY_FILE
          value: /secrets/https/tls.key
        envFrom:
        - configMapRef:
            name: circlet-defaults-7ht56f7h46
        - configMapRef:
            name: circlet-fc64ggd62m
        image: registry.example.org/circlet-coordinator:0.8.0
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz/live
            port: metrics
          periodSeconds: 10
        name: coordinator
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 8180
          name: admin
        - containerPort: 9464
          name: metrics
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /healthz/ready
            port: metrics
          periodSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 500m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 300
          httpGet:
            path: /healthz/startup
            port: metrics
          periodSeconds: 2
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /secrets/cluster
          name: cluster
          readOnly: true
        - mountPath: /secrets/access
          name: access
          readOnly: true
        - mountPath: /secrets/nats
          name: nats
          readOnly: true
        - mountPath: /tmp
          name: tmp
        - mountPath: /secrets/https
          name: https
          readOnly: true
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: coordinator
      terminationGracePeriodSeconds: 40
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: coordinator
            app.kubernetes.io/name: circlet
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: coordinator
            app.kubernetes.io/name: circlet
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster
        secret:
          defaultMode: 292
          secretName: circlet-cluster
      - name: access
        secret:
          defaultMode: 292
          secretName: circlet-access
      - name: nats
        secret:
          defaultMode: 292
          secretName: circlet-nats-coordinator
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
      - name: https
        secret:
          defaultMode: 292
          secretName: circlet-https
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: tracing
    app.kubernetes.io/name: jaeger
  name: jaeger
  namespace: circlet-staging
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: tracing
      app.kubernetes.io/name: jaeger
  strategy:
    type: Recreate
  template:
    metadata:
      labels:
        app.kubernetes.io/component: tracing
        app.kubernetes.io/name: jaeger
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --config
        - /etc/jaeger/config.yaml
        env:
        - name: JAEGER_LISTEN_HOST
          value: 0.0.0.0
        - name: GOMEMLIMIT
          value: 800MiB
        image: jaegertracing/jaeger:2.20.0
        name: jaeger
        ports:
        - containerPort: 4318
          name: otlp
        - containerPort: 16686
          name: ui
        - containerPort: 13133
          name: health
        readinessProbe:
          httpGet:
            path: /status
            port: health
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/jaeger
          name: config
          readOnly: true
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - emptyDir: {}
        name: tmp
      - configMap:
          name: circlet-jaeger-547f5tfm7b
        name: config
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-staging
spec:
  minReadySeconds: 35
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: nats
      app.kubernetes.io/name: circlet
  serviceName: nats
  template:
    metadata:
      labels:
        app.kubernetes.io/component: nats
        app.kubernetes.io/name: circlet
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --config
        - /etc/nats/nats.conf
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: SERVER_NAME
          value: $(POD_NAME)@$(ZONE)
        - name: GOMAXPROCS
          value: "1"
        - name: GOMEMLIMIT
          value: 200MiB
        image: nats:2.14.10-alpine
        lifecycle:
          preStop:
            exec:
              command:
              - nats-server
              - --signal
              - ldm=/run/nats/nats.pid
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: monitor
          periodSeconds: 10
        name: nats
        ports:
        - containerPort: 4222
          name: client
        - containerPort: 6222
          name: route
        - containerPort: 8222
          name: monitor
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - wget -qO- http://127.0.0.1:8222/routez | grep -q remote_id
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 250m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /healthz
            port: monitor
          periodSeconds: 2
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/nats
          name: config
          readOnly: true
        - mountPath: /secrets/nats
          name: keys
          readOnly: true
        - mountPath: /run/nats
          name: run
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10002
        runAsNonRoot: true
        runAsUser: 10002
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: nats
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: nats
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: nats
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: nats-2h76mgbck9
        name: config
      - name: keys
        secret:
          defaultMode: 292
          secretName: circlet-nats-keys
      - emptyDir:
          sizeLimit: 1Mi
        name: run
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-staging
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: storage
      app.kubernetes.io/name: circlet
  serviceName: storage
  template:
    metadata:
      annotations:
        prometheus.io/port: "9464"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/component: storage
        app.kubernetes.io/name: circlet
    spec:
      automountServiceAccountToken: true
      containers:
      - env:
        - name: CIRCLET_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: CIRCLET_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: CIRCLET_DATA_DIR
          value: /data/store
        - name: CIRCLET_JOINS_BY_ITSELF
          value: "true"
        - name: CIRCLET_METRICS_HOST
          value: 0.0.0.0
        - name: CIRCLET_METRICS_PORT
          value: "9464"
        - name: CIRCLET_SECRETS_FILE
          value: /secrets/cluster/secrets
        - name: CIRCLET_NATS_NKEY_FILE
          value: /secrets/nats/seed
        - name: CIRCLET_BACKUP_EVERY_HOURS
          value: "0"
        - name: CIRCLET_BACKUP_DIR
          value: /backups
        - name: BACKUPS
          value: $(CIRCLET_BACKUP_DIR)
        - name: CIRCLET_CACHE_KIB
          value: "65536"
        envFrom:
        - configMapRef:
            name: circlet-defaults-7ht56f7h46
        - configMapRef:
            name: circlet-fc64ggd62m
        image: registry.example.org/circlet-storage:0.8.0
        lifecycle:
          preStop:
            exec:
              command:
              - node
              - /app/storage/bin/before-stop.mjs
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz/live
            port: metrics
          periodSeconds: 10
          terminationGracePeriodSeconds: 30
        name: storage
        ports:
        - containerPort: 9464
          name: metrics
        readinessProbe:
          failureThreshold: 2
          httpGet:
            httpHeaders:
            - name: Circlet-Probe
              value: strict
            path: /healthz/ready
            port: metrics
          periodSeconds: 2
        resources:
          limits:
            memory: 4Gi
          requests:
            cpu: 500m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 300
          httpGet:
            path: /healthz/startup
            port: metrics
          periodSeconds: 2
          terminationGracePeriodSeconds: 30
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /secrets/cluster
          name: cluster
          readOnly: true
        - mountPath: /secrets/nats
          name: nats
          readOnly: true
        - mountPath: /secrets/api
          name: api
          readOnly: true
        - mountPath: /tmp
          name: tmp
        - mountPath: /backups
          name: backups
      enableServiceLinks: false
      initContainers:
      - args:
        - restore
        - $(BACKUPS)/$(RESTORE_BACKUP)
        - --if-any
        env:
        - name: CIRCLET_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: CIRCLET_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: CIRCLET_DATA_DIR
          value: /data/store
        - name: CIRCLET_JOINS_BY_ITSELF
          value: "true"
        - name: CIRCLET_METRICS_HOST
          value: 0.0.0.0
        - name: CIRCLET_METRICS_PORT
          value: "9464"
        - name: CIRCLET_SECRETS_FILE
          value: /secrets/cluster/secrets
        - name: CIRCLET_NATS_NKEY_FILE
          value: /secrets/nats/seed
        - name: CIRCLET_BACKUP_EVERY_HOURS
          value: "0"
        - name: CIRCLET_BACKUP_DIR
          value: /backups
        - name: BACKUPS
          value: $(CIRCLET_BACKUP_DIR)
        envFrom:
        - configMapRef:
            name: circlet-defaults-7ht56f7h46
        - configMapRef:
            name: circlet-fc64ggd62m
        - prefix: RESTORE_
          secretRef:
            name: circlet-restore-s3
            optional: true
        image: registry.example.org/circlet-storage:0.8.0
        name: restore
        resources:
          limits:
            memory: 4Gi
          requests:
            cpu: 50m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /secrets/cluster
          name: cluster
          readOnly: true
        - mountPath: /secrets/nats
          name: nats
          readOnly: true
        - mountPath: /secrets/api
          name: api
          readOnly: true
        - mountPath: /tmp
          name: tmp
        - mountPath: /backups
          name: backups
        - mountPath: /ca/restore
          name: circlet-restore-ca
          readOnly: true
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: storage
      terminationGracePeriodSeconds: 21600
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: storage
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: storage
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster
        secret:
          defaultMode: 292
          secretName: circlet-cluster
      - name: nats
        secret:
          defaultMode: 292
          secretName: circlet-nats-storage
      - name: api
        projected:
          sources:
          - serviceAccountToken:
              expirationSeconds: 172800
              path: token
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
      - name: backups
        persistentVolumeClaim:
          claimName: circlet-backups
      - configMap:
          name: circlet-restore-ca
          optional: true
        name: circlet-restore-ca
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 20Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/name: circlet
  name: circlet-backups
  namespace: circlet-staging
spec:
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels:
            app.kubernetes.io/component: backup
            app.kubernetes.io/name: circlet
        spec:
          automountServiceAccountToken: false
          containers:
          - command:
            - node
            - /app/cli/bin/circlet.mjs
            - backup
            - --all
            env:
            - name: CIRCLET_ADMIN
              value: https://circlet-admin:8180
            - name: CIRCLET_TOKEN_FILE
              value: /secrets/operator/token
            - name: NODE_EXTRA_CA_CERTS
              value: /secrets/https/ca.crt
            image: registry.example.org/circlet-coordinator:0.8.0
            name: circlet
            resources:
              limits:
                memory: 128Mi
              requests:
                cpu: 50m
                memory: 128Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
            terminationMessagePolicy: FallbackToLogsOnError
            volumeMounts:
            - mountPath: /secrets/operator
              name: operator
              readOnly: true
            - mountPath: /secrets/https
              name: https
              readOnly: true
          enableServiceLinks: false
          restartPolicy: Never
          securityContext:
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          volumes:
          - name: operator
            secret:
              defaultMode: 292
              secretName: circlet-operator
          - name: https
            secret:
              defaultMode: 292
              items:
              - key: ca.crt
                path: ca.crt
              secretName: circlet-https
  schedule: 17 6 * * *
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: coordinator
  namespace: circlet-staging
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: coordinator
      app.kubernetes.io/name: circlet
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-staging
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: nats
      app.kubernetes.io/name: circlet
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-staging
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: storage
      app.kubernetes.io/name: circlet
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: circlet
  name: circlet-backup
  namespace: circlet-staging
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
  - ports:
    - port: admin
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: coordinator
          app.kubernetes.io/name: circlet
  podSelector:
    matchLabels:
      app.kubernetes.io/component: backup
      app.kubernetes.io/name: circlet
  policyTypes:
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: circlet
  name: circlet-coordinator
  namespace: circlet-staging
spec:
  egress:
  - ports:
    - port: 4222
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: nats
          app.kubernetes.io/name: circlet
  - ports:
    - port: 4318
  - ports:
    - port: 443
  ingress:
  - from:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          circlet-client: "true"
    - namespaceSelector:
        matchLabels:
          circlet-clients: "true"
    ports:
    - port: http
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: backup
    ports:
    - port: admin
  - from:
    - namespaceSelector:
        matchLabels:
          circlet-metrics: "true"
    ports:
    - port: metrics
  podSelector:
    matchLabels:
      app.kubernetes.io/component: coordinator
      app.kubernetes.io/name: circlet
  policyTypes:
  - Ingress
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: circlet
  name: circlet-nats
  namespace: circlet-staging
spec:
  egress:
  - ports:
    - port: 6222
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: nats
          app.kubernetes.io/name: circlet
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: app.kubernetes.io/component
          operator: In
          values:
          - coordinator
          - storage
        matchLabels:
          app.kubernetes.io/name: circlet
    ports:
    - port: client
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: nats
          app.kubernetes.io/name: circlet
    ports:
    - port: route
  - from:
    - namespaceSelector:
        matchLabels:
          circlet-metrics: "true"
    ports:
    - port: monitor
  podSelector:
    matchLabels:
      app.kubernetes.io/component: nats
      app.kubernetes.io/name: circlet
  policyTypes:
  - Ingress
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: circlet
  name: circlet-nothing-else
  namespace: circlet-staging
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: circlet
  policyTypes:
  - Ingress
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: circlet
  name: circlet-storage
  namespace: circlet-staging
spec:
  egress:
  - ports:
    - port: 4222
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: nats
          app.kubernetes.io/name: circlet
  - ports:
    - port: 4318
  - ports:
    - port: 443
    - port: 6443
    - port: 8443
    - port: 16443
  - ports:
    - port: 80
    to:
    - ipBlock:
        cidr: 169.254.170.23/32
    - ipBlock:
        cidr: fd00:ec2::23/128
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          circlet-metrics: "true"
    ports:
    - port: metrics
  podSelector:
    matchLabels:
      app.kubernetes.io/component: storage
      app.kubernetes.io/name: circlet
  policyTypes:
  - Ingress
  - Egress
