# promtool test rules deploy/prometheus/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy deployment raises no alerts
    interval: 1m
    input_series:
      - {series: 'ostraka_writable{job="s3",instance="a"}', values: "1x20"}
      - {series: 'ostraka_readable{job="s3",instance="a"}', values: "1x20"}
      - {series: 'ostraka_drives_may_be_lost{job="s3",instance="a"}', values: "2x20"}
      - {series: 'ostraka_drive_state{job="s3",instance="a",path="/d1",state="online"}', values: "1x20"}
      - {series: 'ostraka_drive_state{job="s3",instance="a",path="/d1",state="absent"}', values: "0x20"}
      - {series: 'ostraka_control_plane_leader{job="s3",instance="a"}', values: "1x20"}
      - {series: 'ostraka_free_bytes{job="s3",instance="a"}', values: "50x20"}
      - {series: 'ostraka_total_bytes{job="s3",instance="a"}', values: "100x20"}
      - {series: 'ostraka_requests_total{job="s3",instance="a",status="200"}', values: "0+100x20"}
      - {series: 'ostraka_requests_total{job="s3",instance="a",status="503"}', values: "0+1x20"}
    alert_rule_test:
      - {eval_time: 15m, alertname: OstrakaNotWritable}
      - {eval_time: 15m, alertname: OstrakaNothingMayBeLost}
      - {eval_time: 15m, alertname: OstrakaDriveNotOnline}
      - {eval_time: 15m, alertname: OstrakaNoLeader}
      - {eval_time: 15m, alertname: OstrakaAlmostFull}
      - {eval_time: 15m, alertname: OstrakaErrors}
  - name: one node is cut off from the leader
    interval: 1m
    input_series:
      - {series: 'ostraka_control_plane_leader{job="s3",instance="a"}', values: "1x20"}
      - {series: 'ostraka_control_plane_leader{job="s3",instance="b"}', values: "0x20"}
    alert_rule_test:
      - {eval_time: 15m, alertname: OstrakaNoLeader}
      - eval_time: 15m
        alertname: OstrakaCutOffFromLeader
        exp_alerts:
          - exp_labels: {code: NODE_UNREACHABLE, severity: warning, job: s3, instance: b}
            exp_annotations:
              summary: b cannot reach the control plane leader
              description: It serves objects, but cannot change the configuration. Check its network links to the other nodes.
  - name: a drive is offline and requests fail
    interval: 1m
    input_series:
      - {series: 'ostraka_drive_state{job="s3",instance="a",path="/d1",state="online"}', values: "0x20"}
      - {series: 'ostraka_drive_state{job="s3",instance="a",path="/d1",state="absent"}', values: "1x20"}
      - {series: 'ostraka_writable{job="s3",instance="a"}', values: "1x20"}
      - {series: 'ostraka_writable{job="s3",instance="b"}', values: "0x20"}
      - {series: 'ostraka_requests_total{job="s3",instance="a",status="200"}', values: "0+10x20"}
      - {series: 'ostraka_requests_total{job="s3",instance="a",status="503"}', values: "0+10x20"}
    alert_rule_test:
      - eval_time: 10m
        alertname: OstrakaDriveNotOnline
        exp_alerts:
          - exp_labels: {code: DRIVE_OFFLINE, severity: warning, job: s3, instance: a, path: /d1, state: absent}
            exp_annotations: {summary: Drive /d1 of a is absent, description: "Run `ostraka admin drive list` to see the cause."}
      - eval_time: 10m
        alertname: OstrakaNotWritable
        exp_alerts:
          - exp_labels: {code: DRIVE_OFFLINE, severity: critical, job: s3}
            exp_annotations: {summary: Some data cannot be written, description: Too few drives or nodes are online for a write quorum. Run `ostraka admin status` to find them.}
      - eval_time: 12m
        alertname: OstrakaErrors
        exp_alerts:
          - exp_labels: {code: WARNING_REPEATS, severity: warning, job: s3}
            exp_annotations: {summary: More than 5% of requests fail with a 5xx status, description: "Check the access log and the server log for the cause."}
  - name: each key problem raises its own alert
    interval: 1m
    input_series:
      - {series: 'ostraka_key_problems{job="s3",instance="a",kind="master_key_file"}', values: "0x4 1x15"}
      - {series: 'ostraka_key_problems{job="s3",instance="a",kind="kms"}', values: "0x20"}
      - {series: 'ostraka_key_problems{job="s3",instance="b",kind="kms"}', values: "0x4 2x15"}
      - {series: 'ostraka_key_problems{job="s3",instance="c",kind="acme"}', values: "0x4 1x15"}
      - {series: 'ostraka_heal_missing_key_versions{job="s3",instance="a"}', values: "0x4 3x15"}
    alert_rule_test:
      - {eval_time: 4m, alertname: OstrakaMasterKeyFileMissing}
      - {eval_time: 4m, alertname: OstrakaEncryptionKeyMissing}
      - {eval_time: 7m, alertname: OstrakaKMSProblem}
      - {eval_time: 7m, alertname: OstrakaACMERenewalFailing}
      - eval_time: 7m
        alertname: OstrakaMasterKeyFileMissing
        exp_alerts:
          - exp_labels: {code: MASTER_KEY_FILE_UNUSABLE, severity: critical, job: s3, instance: a, kind: master_key_file}
            exp_annotations:
              summary: The master key file of a is missing or damaged
              description: Do not restart the node. Recreate the file with `ostraka admin keys export --file`.
      - eval_time: 15m
        alertname: OstrakaKMSProblem
        exp_alerts:
          - exp_labels: {code: KMS_FAILING, severity: warning, job: s3, instance: b, kind: kms}
            exp_annotations:
              summary: b has a problem with its KMS or Vault token
              description: Requests for SSE-KMS objects may fail. `ostraka admin info` shows the cause.
      - eval_time: 15m
        alertname: OstrakaACMERenewalFailing
        exp_alerts:
          - exp_labels: {code: ACME_FAILING, severity: warning, job: s3, instance: c, kind: acme}
            exp_annotations:
              summary: c cannot obtain or renew an ACME certificate
              description: The certificate authority must reach the server on port 443. `ostraka admin info` shows the cause.
      - eval_time: 7m
        alertname: OstrakaEncryptionKeyMissing
        exp_alerts:
          - exp_labels: {code: KEYS_MISSING, severity: critical, job: s3}
            exp_annotations:
              summary: Some objects cannot be decrypted because their key is missing
              description: "Run `ostraka admin heal status` to list them. Restore a backup that contains the key."
  - name: an account and the control plane are almost full
    interval: 1m
    input_series:
      - {series: 'ostraka_control_plane_used_bytes{job="s3",instance="a"}', values: "90x20"}
      - {series: 'ostraka_control_plane_capacity_bytes{job="s3",instance="a"}', values: "100x20"}
      - {series: 'ostraka_account_limit_used_ratio{job="s3",instance="a",account="1",limit="bytes"}', values: "0.95x20"}
      - {series: 'ostraka_account_limit_used_ratio{job="s3",instance="a",account="1",limit="buckets"}', values: "0.5x20"}
      - {series: 'ostraka_account_limit_used_ratio{job="public",instance="b",limit="buckets"}', values: "1x20"}
    alert_rule_test:
      - eval_time: 12m
        alertname: OstrakaControlPlaneAlmostFull
        exp_alerts:
          - exp_labels: {code: CONTROL_PLANE_ALMOST_FULL, severity: warning, job: s3}
            exp_annotations:
              summary: The control plane is more than 80% full
              description: When it is full, tenants cannot add users, policies or buckets. Run `ostraka admin account limits list`.
      - eval_time: 12m
        alertname: OstrakaAccountNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: s3, account: "1", limit: bytes}
            exp_annotations:
              summary: Account 1 uses more than 90% of its limit on bytes
              description: Run `ostraka admin account limits list`. Raise the limit with `ostraka admin account limits set`, or ask the tenant to delete unused configuration.
          - exp_labels: {severity: warning, job: public, limit: buckets}
            exp_annotations:
              summary: An account uses more than 90% of its limit on buckets
              description: Run `ostraka admin account limits list`. Raise the limit with `ostraka admin account limits set`, or ask the tenant to delete unused configuration.
  - name: a process is down and objects are unreadable
    interval: 1m
    input_series:
      - {series: 'up{job="s3",instance="a"}', values: "1x20"}
      - {series: 'up{job="s3",instance="b"}', values: "1x4 0x15"}
      - {series: 'up{job="ostraka-all-down",instance="c"}', values: "0x20"}
      - {series: 'up{job="other",instance="d"}', values: "0x20"}
      - {series: 'ostraka_unreadable_records{job="s3",instance="a"}', values: "0x4 96x15"}
      - {series: 'ostraka_health_known{job="s3",instance="a"}', values: "1x4 0x15"}
    alert_rule_test:
      - {eval_time: 4m, alertname: OstrakaObjectsUnreadable}
      - {eval_time: 4m, alertname: OstrakaHealthUnknown}
      - eval_time: 12m
        alertname: OstrakaProcessDown
        exp_alerts:
          - exp_labels: {code: NODE_OFFLINE, severity: warning, job: s3, instance: b}
            exp_annotations: {summary: b is down or cannot be scraped, description: "Run `ostraka admin node list`. Before you stop any other node, run `ostraka admin node can-stop NODE`."}
          - exp_labels: {code: NODE_OFFLINE, severity: warning, job: ostraka-all-down, instance: c}
            exp_annotations: {summary: c is down or cannot be scraped, description: "Run `ostraka admin node list`. Before you stop any other node, run `ostraka admin node can-stop NODE`."}
      - eval_time: 12m
        alertname: OstrakaObjectsUnreadable
        exp_alerts:
          - exp_labels: {code: DRIVE_OFFLINE, severity: critical, job: s3}
            exp_annotations: {summary: 96 objects cannot be read, description: "They have too few shards on the online drives. Start the offline nodes; `ostraka admin info` lists them."}
      - eval_time: 12m
        alertname: OstrakaHealthUnknown
        exp_alerts:
          - exp_labels: {code: STATUS_UNKNOWN, severity: warning, job: s3, instance: a}
            exp_annotations: {summary: a does not know the state of the cluster, description: "Run `ostraka admin info` against it to see which drives do not report."}
  - name: one destination is current, and the other has stopped
    interval: 1m
    input_series:
      - {series: 'ostraka_replication_watermark_timestamp_seconds{job="s3",instance="a",bucket="b",destination="dr/b"}', values: "0+60x40"}
      - {series: 'ostraka_replication_watermark_timestamp_seconds{job="s3",instance="a",bucket="b",destination="old/b"}', values: "0 60x39"}
      - {series: 'ostraka_replication_failed_objects{job="s3",instance="a",bucket="b",destination="dr/b"}', values: "0x40"}
      - {series: 'ostraka_replication_failed_objects{job="s3",instance="a",bucket="b",destination="old/b"}', values: "0 3x39"}
    alert_rule_test:
      - {eval_time: 20m, alertname: OstrakaReplicationBehind}
      - eval_time: 35m
        alertname: OstrakaReplicationBehind
        exp_alerts:
          - exp_labels: {code: REPLICATION_BEHIND, severity: warning, job: s3, bucket: b, destination: old/b}
            exp_annotations:
              summary: Replication is more than 15 minutes behind
              description: The destination may lack recent changes. `ostraka admin replication status` shows the cause.
      - eval_time: 10m
        alertname: OstrakaReplicationFailed
        exp_alerts:
          - exp_labels: {code: DELIVERY_FAILING, severity: warning, job: s3, bucket: b, destination: old/b}
            exp_annotations:
              summary: 3 changes cannot be replicated
              description: Run `ostraka admin replication status`, fix the cause, and run `ostraka admin replication retry`.
  - name: an undo window is about to be disabled
    interval: 1m
    input_series:
      - {series: 'ostraka_findings{job="s3",instance="a",code="UNDO_WINDOW_CHANGING",severity="warning"}', values: "1x5"}
      - {series: 'ostraka_findings{job="other",instance="b",code="NOT_VERIFIED",severity="info"}', values: "1x5"}
    alert_rule_test:
      - eval_time: 1m
        alertname: OstrakaUndoWindowChanging
        exp_alerts:
          - exp_labels: {code: UNDO_WINDOW_CHANGING, severity: critical, job: s3}
            exp_annotations:
              summary: An undo window is about to be weakened or disabled
              description: If you did not request this, credentials may be stolen. Run `ostraka doctor`, and cancel the change.
  - name: backups fail on one node
    interval: 1m
    input_series:
      - {series: 'ostraka_backup_failing{job="s3",instance="a"}', values: "1x20"}
      - {series: 'ostraka_backup_failing{job="s3",instance="b"}', values: "0x20"}
    alert_rule_test:
      - {eval_time: 10m, alertname: OstrakaBackupFailing}
      - eval_time: 20m
        alertname: OstrakaBackupFailing
        exp_alerts:
          - exp_labels: {code: BACKUP_FAILING, severity: warning, job: s3, instance: a}
            exp_annotations:
              summary: Automatic backups are failing
              description: The backups lack recent users, keys and settings. `ostraka admin info` on this node shows the cause.
  - name: one drive is almost full, and the other has free space
    interval: 1m
    input_series:
      - {series: 'ostraka_drive_free_bytes{job="s3",instance="a",path="/d1"}', values: "5x20"}
      - {series: 'ostraka_drive_total_bytes{job="s3",instance="a",path="/d1"}', values: "100x20"}
      - {series: 'ostraka_drive_free_bytes{job="s3",instance="a",path="/d2"}', values: "60x20"}
      - {series: 'ostraka_drive_total_bytes{job="s3",instance="a",path="/d2"}', values: "100x20"}
    alert_rule_test:
      - {eval_time: 5m, alertname: OstrakaDriveAlmostFull}
      - eval_time: 12m
        alertname: OstrakaDriveAlmostFull
        exp_alerts:
          - exp_labels: {code: DRIVES_ALMOST_FULL, severity: warning, job: s3, instance: a, path: /d1}
            exp_annotations:
              summary: Drive /d1 of a has less than 10% free space
              description: A full drive rejects new data. Run `ostraka admin drive list` to compare the drives, then free space or rebalance.
  - name: one drive has few inodes left above its reserve
    interval: 1m
    input_series:
      - {series: 'ostraka_drive_free_inodes{job="s3",instance="a",path="/d1",location="drive"}', values: "12x20"}
      - {series: 'ostraka_drive_reserve_inodes{job="s3",instance="a",path="/d1",location="drive"}', values: "5x20"}
      - {series: 'ostraka_drive_total_inodes{job="s3",instance="a",path="/d1",location="drive"}', values: "100x20"}
      - {series: 'ostraka_drive_free_inodes{job="s3",instance="a",path="/d2",location="drive"}', values: "60x20"}
      - {series: 'ostraka_drive_reserve_inodes{job="s3",instance="a",path="/d2",location="drive"}', values: "5x20"}
      - {series: 'ostraka_drive_total_inodes{job="s3",instance="a",path="/d2",location="drive"}', values: "100x20"}
    alert_rule_test:
      - {eval_time: 5m, alertname: OstrakaInodesAlmostExhausted}
      - eval_time: 12m
        alertname: OstrakaInodesAlmostExhausted
        exp_alerts:
          - exp_labels: {code: DRIVES_ALMOST_FULL, severity: warning, job: s3, instance: a, path: /d1, location: drive}
            exp_annotations:
              summary: Drive /d1 of a has few free inodes
              description: A drive without free inodes rejects new data, even if it has free space. Delete objects, or add drives.
  - name: a node and a gateway drop event notifications
    interval: 1m
    input_series:
      - {series: 'ostraka_notifications_lost_total{job="s3",instance="a"}', values: "0x80"}
      - {series: 'ostraka_notifications_abandoned_total{job="s3",instance="a"}', values: "0x4 2x75"}
      - {series: 'ostraka_notifications_lost_total{job="s3",instance="gateway"}', values: "0x4 1x75"}
      - {series: 'ostraka_notifications_lost_total{job="s3",instance="restarted"}', values: "7x4 0x75"}
    alert_rule_test:
      - {eval_time: 4m, alertname: OstrakaNotificationsDropped}
      - eval_time: 12m
        alertname: OstrakaNotificationsDropped
        exp_alerts:
          - exp_labels: {code: EVENTS_DROPPED, severity: warning, job: s3, instance: a}
            exp_annotations:
              summary: a dropped event notifications within the last hour
              description: Dropped events cannot be recovered. Run `ostraka admin notify status`, and fix the failing target.
          - exp_labels: {code: EVENTS_DROPPED, severity: warning, job: s3, instance: gateway}
            exp_annotations:
              summary: gateway dropped event notifications within the last hour
              description: Dropped events cannot be recovered. Run `ostraka admin notify status`, and fix the failing target.
      - {eval_time: 70m, alertname: OstrakaNotificationsDropped}
  - name: a share of the budget stays exhausted
    interval: 1m
    input_series:
      - {series: 'ostraka_budget_rejected_total{job="s3",instance="a",share="downloads"}', values: "0+5x20"}
      - {series: 'ostraka_budget_rejected_total{job="s3",instance="a",share="uploads"}', values: "0x4 9x15"}
    alert_rule_test:
      - eval_time: 15m
        alertname: OstrakaBudgetExhausted
        exp_alerts:
          - exp_labels: {code: REQUESTS_REJECTED, severity: warning, job: s3, instance: a, share: downloads}
            exp_annotations:
              summary: a keeps rejecting requests because its share for downloads is exhausted
              description: Look for slow clients, raise `--memory-limit` or the open file limit, or add gateways.
  - name: the general rule covers the findings for which no specific alert is active
    interval: 1m
    input_series:
      - {series: 'ostraka_findings{job="s3",instance="a",code="HEALING_PAUSED",severity="warning"}', values: "1x20"}
      - {series: 'ostraka_findings{job="s3",instance="b",code="HEALING_PAUSED",severity="warning"}', values: "1x20"}
      - {series: 'ostraka_findings{job="s3",instance="a",code="NOT_VERIFIED",severity="info"}', values: "1x20"}
      # The specific alert fires.
      - {series: 'ostraka_findings{job="s3",instance="a",code="NO_LEADER",severity="error"}', values: "1x20"}
      - {series: 'ostraka_control_plane_leader{job="s3",instance="a"}', values: "0x20"}
      - {series: 'ostraka_findings{job="ostraka",instance="a",code="GATEWAY_OFFLINE",severity="warning"}', values: "1x20"}
      - {series: 'up{job="ostraka",instance="g"}', values: "0x20"}
      # The specific alert covers only the HTTPS certificate.
      - {series: 'ostraka_findings{job="s3",instance="a",code="CERTIFICATE_EXPIRING",severity="error"}', values: "1x20"}
    alert_rule_test:
      - eval_time: 15m
        alertname: OstrakaNeedsAttention
        exp_alerts:
          - exp_labels: {severity: warning, job: s3, code: HEALING_PAUSED}
            exp_annotations:
              summary: The doctor reports HEALING_PAUSED
              description: Run `ostraka doctor` for the details and the next step.
          - exp_labels: {severity: critical, job: s3, code: CERTIFICATE_EXPIRING}
            exp_annotations:
              summary: The doctor reports CERTIFICATE_EXPIRING
              description: Run `ostraka doctor` for the details and the next step.
