# Prometheus alerting rules. docs/reference/metrics.md describes the metrics.
# The label `code` names the doctor's finding for the same condition.
groups:
  - name: ostraka
    rules:
      - alert: OstrakaNotWritable
        expr: min by (job) (ostraka_writable) == 0
        for: 1m
        labels: {severity: critical, code: DRIVE_OFFLINE}
        annotations:
          summary: Some data cannot be written
          description: Too few drives or nodes are online for a write quorum. Run `ostraka admin status` to find them.
      - alert: OstrakaNotReadable
        expr: min by (job) (ostraka_readable) == 0
        for: 1m
        labels: {severity: critical, code: TOO_MANY_OFFLINE}
        annotations:
          summary: Some data cannot be read
          description: More drives are offline than the parity tolerates. Bring them back online. Check `ostraka admin drive list` before you replace any.
      - alert: OstrakaObjectsUnreadable
        expr: max by (job) (ostraka_unreadable_records) > 0
        for: 1m
        labels: {severity: critical, code: DRIVE_OFFLINE}
        annotations:
          summary: "{{ $value }} objects cannot be read"
          description: They have too few shards on the online drives. Start the offline nodes; `ostraka admin info` lists them.
      - alert: OstrakaProcessDown
        # A job counts as Ostraka if its name says so, or if it has exported Ostraka's metrics within a day.
        expr: up{job=~"ostraka.*"} == 0 or (up == 0 and on (job) count by (job) (last_over_time(ostraka_health_known[1d])))
        for: 5m
        labels: {severity: warning, code: NODE_OFFLINE}
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped"
          description: Run `ostraka admin node list`. Before you stop any other node, run `ostraka admin node can-stop NODE`.
      - alert: OstrakaHealthUnknown
        expr: ostraka_health_known == 0
        for: 5m
        labels: {severity: warning, code: STATUS_UNKNOWN}
        annotations:
          summary: "{{ $labels.instance }} does not know the state of the cluster"
          description: Run `ostraka admin info` against it to see which drives do not report.
      - alert: OstrakaNothingMayBeLost
        expr: min by (job) (ostraka_drives_may_be_lost) == 0
        for: 10m
        labels: {severity: critical, code: DRIVE_OFFLINE}
        annotations:
          summary: No redundancy remains, so another drive failure may lose data
          description: Bring offline drives and nodes back, or replace failed drives with `ostraka admin drive replace`.
      - alert: OstrakaDriveNotOnline
        expr: ostraka_drive_state{state!~"online|empty|retired|replaced"} == 1
        for: 5m
        labels: {severity: warning, code: DRIVE_OFFLINE}
        annotations:
          summary: Drive {{ $labels.path }} of {{ $labels.instance }} is {{ $labels.state }}
          description: "Run `ostraka admin drive list` to see the cause."
      - alert: OstrakaLostData
        expr: max by (job) (ostraka_heal_lost_registers) > 0
        labels: {severity: critical, code: OBJECTS_LOST}
        annotations:
          summary: Some objects are lost because too few intact shards remain
          description: "Run `ostraka admin heal status` to list them."
      - alert: OstrakaRepairsDoNotEnd
        expr: max by (job) (ostraka_heal_state{state="degraded"}) == 1
        for: 1h
        labels: {severity: warning, code: REPAIRS_FAILING}
        annotations:
          summary: Redundancy has not been restored for an hour
          description: "Run `ostraka admin heal status` to see why repairs are blocked."
      - alert: OstrakaNotVerified
        expr: time() - max by (job) (ostraka_heal_verified_timestamp_seconds > 0) > 30 * 86400
        labels: {severity: warning, code: NOT_VERIFIED}
        annotations:
          summary: No integrity check has completed in 30 days
          description: Checks normally run every week. Run `ostraka admin heal status` to see why they are blocked.
      - alert: OstrakaDamageFound
        expr: increase(ostraka_scrub_round_findings[1d]) > 0
        labels: {severity: warning, code: DRIVE_DAMAGE_REPEATS}
        annotations:
          summary: The scrub found damaged shards on {{ $labels.path }} of {{ $labels.instance }}
          description: The shards are repaired automatically. If this keeps happening, replace the drive.
      - alert: OstrakaNoLeader
        expr: max by (job) (ostraka_control_plane_leader) == 0
        for: 1m
        labels: {severity: critical, code: NO_LEADER}
        annotations:
          summary: The control plane has no leader, so the configuration cannot be changed
          description: A majority of the voters is offline. Bring their nodes back, or run `ostraka admin recover` as a last resort.
      - alert: OstrakaCutOffFromLeader
        expr: ostraka_control_plane_leader == 0 and on (job) max by (job) (ostraka_control_plane_leader) == 1
        for: 2m
        labels: {severity: warning, code: NODE_UNREACHABLE}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the control plane leader"
          description: It serves objects, but cannot change the configuration. Check its network links to the other nodes.
      - alert: OstrakaSettingsOutdated
        expr: ostraka_control_plane_lag_seconds > 0
        for: 1m
        labels: {severity: warning, code: NOT_READY}
        annotations:
          summary: "{{ $labels.instance }} fails to fetch the latest settings, and answers with 503"
          description: Check its log and its network links to the other nodes.
      - alert: OstrakaSettingsUnconfirmed
        expr: max by (job) (ostraka_settings_unconfirmed) == 1
        for: 5m
        labels: {severity: warning, code: SETTINGS_UNCONFIRMED}
        annotations:
          summary: A node that is cut off might still use old access or bucket settings
          description: Too few drives have stored a change. Bring the offline nodes back, or remove them.
      - alert: OstrakaAlmostFull
        expr: ostraka_free_bytes / ostraka_total_bytes < 0.1
        for: 10m
        labels: {severity: warning, code: DRIVES_ALMOST_FULL}
        annotations:
          summary: "{{ $labels.instance }} has less than 10% free space"
          description: Full drives reject writes. Add drives or nodes, or delete data.
      - alert: OstrakaDriveAlmostFull
        expr: ostraka_drive_free_bytes / ostraka_drive_total_bytes < 0.1
        for: 10m
        labels: {severity: warning, code: DRIVES_ALMOST_FULL}
        annotations:
          summary: Drive {{ $labels.path }} of {{ $labels.instance }} has less than 10% free space
          description: A full drive rejects new data. Run `ostraka admin drive list` to compare the drives, then free space or rebalance.
      - alert: OstrakaMetadataAlmostFull
        expr: ostraka_drive_metadata_free_bytes / ostraka_drive_metadata_total_bytes < 0.2
        for: 10m
        labels: {severity: warning, code: DRIVES_ALMOST_FULL}
        annotations:
          summary: "The metadata disk of drive {{ $labels.path }} on {{ $labels.instance }} has less than 20% free space"
          description: When it is full, all of its drives reject writes. Move the metadata to a larger disk, or delete objects.
      - alert: OstrakaInodesAlmostExhausted
        expr: (ostraka_drive_free_inodes - ostraka_drive_reserve_inodes) / ostraka_drive_total_inodes < 0.1
        for: 10m
        labels: {severity: warning, code: DRIVES_ALMOST_FULL}
        annotations:
          summary: Drive {{ $labels.path }} of {{ $labels.instance }} has few free inodes
          description: A drive without free inodes rejects new data, even if it has free space. Delete objects, or add drives.
      - alert: OstrakaCertificateEnds
        expr: ostraka_tls_certificate_days_left < 14
        for: 1h
        labels: {severity: warning, code: CERTIFICATE_EXPIRING}
        annotations:
          summary: The HTTPS certificate of {{ $labels.instance }} expires in {{ $value | humanize }} days
          description: Replace the certificate files. The server reloads them without a restart.
      - alert: OstrakaMasterKeyFileMissing
        expr: ostraka_key_problems{kind="master_key_file"} > 0
        for: 1m
        labels: {severity: critical, code: MASTER_KEY_FILE_UNUSABLE}
        annotations:
          summary: The master key file of {{ $labels.instance }} is missing or damaged
          description: Do not restart the node. Recreate the file with `ostraka admin keys export --file`.
      - alert: OstrakaKMSProblem
        expr: ostraka_key_problems{kind="kms"} > 0
        for: 5m
        labels: {severity: warning, code: KMS_FAILING}
        annotations:
          summary: "{{ $labels.instance }} has a problem with its KMS or Vault token"
          description: Requests for SSE-KMS objects may fail. `ostraka admin info` shows the cause.
      - alert: OstrakaACMERenewalFailing
        expr: ostraka_key_problems{kind="acme"} > 0
        for: 5m
        labels: {severity: warning, code: ACME_FAILING}
        annotations:
          summary: "{{ $labels.instance }} cannot obtain or renew an ACME certificate"
          description: The certificate authority must reach the server on port 443. `ostraka admin info` shows the cause.
      - alert: OstrakaEncryptionKeyMissing
        expr: max by (job) (ostraka_heal_missing_key_versions) > 0
        labels: {severity: critical, code: KEYS_MISSING}
        annotations:
          summary: Some objects cannot be decrypted because their key is missing
          description: "Run `ostraka admin heal status` to list them. Restore a backup that contains the key."
      - alert: OstrakaErrors
        expr: sum by (job) (rate(ostraka_requests_total{status=~"5.."}[5m])) / sum by (job) (rate(ostraka_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning, code: WARNING_REPEATS}
        annotations:
          summary: More than 5% of requests fail with a 5xx status
          description: Check the access log and the server log for the cause.
      - alert: OstrakaControlPlaneAlmostFull
        expr: max by (job) (ostraka_control_plane_used_bytes / ostraka_control_plane_capacity_bytes) > 0.8
        for: 10m
        labels: {severity: warning, code: CONTROL_PLANE_ALMOST_FULL}
        annotations:
          summary: The control plane is more than 80% full
          description: When it is full, tenants cannot add users, policies or buckets. Run `ostraka admin account limits list`.
      - alert: OstrakaAccountNearLimit
        expr: max by (job, account, limit) (ostraka_account_limit_used_ratio) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.account }}Account {{ . }}{{ else }}An account{{ end }} uses more than 90% of its limit on {{ $labels.limit }}"
          description: Run `ostraka admin account limits list`. Raise the limit with `ostraka admin account limits set`, or ask the tenant to delete unused configuration.
      - alert: OstrakaReplicationBehind
        expr: time() - max by (job, bucket, destination) (ostraka_replication_watermark_timestamp_seconds) > 900
        for: 15m
        labels: {severity: warning, code: REPLICATION_BEHIND}
        annotations:
          summary: Replication is more than 15 minutes behind
          description: The destination may lack recent changes. `ostraka admin replication status` shows the cause.
      - alert: OstrakaReplicationFailed
        expr: max by (job, bucket, destination) (ostraka_replication_failed_objects) > 0
        for: 5m
        labels: {severity: warning, code: DELIVERY_FAILING}
        annotations:
          summary: "{{ $value }} changes cannot be replicated"
          description: Run `ostraka admin replication status`, fix the cause, and run `ostraka admin replication retry`.
      - alert: OstrakaUndoWindowChanging
        expr: max by (job) (ostraka_findings{code="UNDO_WINDOW_CHANGING"}) > 0
        labels: {severity: critical, code: UNDO_WINDOW_CHANGING}
        annotations:
          summary: An undo window is about to be weakened or disabled
          description: If you did not request this, credentials may be stolen. Run `ostraka doctor`, and cancel the change.
      - alert: OstrakaBackupFailing
        expr: ostraka_backup_failing > 0
        for: 15m
        labels: {severity: warning, code: BACKUP_FAILING}
        annotations:
          summary: Automatic backups are failing
          description: The backups lack recent users, keys and settings. `ostraka admin info` on this node shows the cause.
      - alert: OstrakaNotificationsDropped
        # Gateways export only the first counter, so a sum of the two would leave gateways out.
        expr: increase(ostraka_notifications_lost_total[1h]) > 0 or increase(ostraka_notifications_abandoned_total[1h]) > 0
        labels: {severity: warning, code: EVENTS_DROPPED}
        annotations:
          summary: "{{ $labels.instance }} dropped event notifications within the last hour"
          description: Dropped events cannot be recovered. Run `ostraka admin notify status`, and fix the failing target.
      - alert: OstrakaBudgetExhausted
        expr: rate(ostraka_budget_rejected_total[5m]) > 0
        for: 10m
        labels: {severity: warning, code: REQUESTS_REJECTED}
        annotations:
          summary: "{{ $labels.instance }} keeps rejecting requests because its share for {{ $labels.share }} is exhausted"
          description: Look for slow clients, raise `--memory-limit` or the open file limit, or add gateways.
      - alert: OstrakaNeedsAttention
        # This rule covers every finding, except while a specific alert with its code is pending or firing.
        expr: >-
          max by (job, code, severity) (ostraka_findings{severity!="info"}) > 0
          unless on (job, code) ALERTS{alertname=~"Ostraka.+", alertname!="OstrakaNeedsAttention"}
          unless on (job, code) (ostraka_findings{code="GATEWAY_OFFLINE"} and on (job) ALERTS{alertname="OstrakaProcessDown"})
        for: 10m
        labels: {severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'}
        annotations:
          summary: The doctor reports {{ $labels.code }}
          description: Run `ostraka doctor` for the details and the next step.
