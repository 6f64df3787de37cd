// Code generated from admin/openapi.json by `make console`. DO NOT EDIT.

export type GetResponses = {
  accounts: AccountList
  'accounts/limits': Limits
  alerts: AlertStatus
  'buckets/mine': UsableBuckets
  clock: Clock
  compression: CompressedBuckets
  doctor: DoctorDiagnosis
  drives: DriveList
  'encryption-keys': NamedKeys
  'findings/history': FindingHistory
  heal: HealStatus
  history: Past
  iceberg: IcebergStatus
  imports: ImportList
  info: Info
  layout: LayoutReport
  lifecycle: LifecycleStatus
  lost: LostPage
  'lost/plan': LossPlan
  'lost/reports': LossReports
  'master-keys': MasterKeys
  may: May
  nodes: NodeList
  'nodes/can-stop': StopCheck
  'nodes/can-stop/all': StopChecks
  'notify/targets': NotifyTargets
  object: ObjectReport
  paused: PausedBuckets
  profile: Profile
  quotas: QuotaList
  'rate-limits': RateLimitList
  remotes: RemoteList
  'remotes/bucket': RemoteBucket
  replication: ReplicationList
  rewinds: RewindStatus
  'rewinds/activity': RewindActivity
  scrub: ScrubReport
  state: StateFile
  status: Status
  top: Top
  trace: Record<string, never>
  'undo-windows': UndoWindowList
  usage: Usage
  'usage/history': Growth
  'usage/mine': Mine
  views: BucketView
}

export type PostRequests = {
  'accounts/close': AccountRequest
  'accounts/create': AccountRequest
  'accounts/end-sessions': SessionsRequest
  'accounts/key': AccountRequest
  'accounts/limits/set': LimitsRequest
  'accounts/open': AccountRequest
  'accounts/remove': AccountRequest
  'alerts/test': Record<string, never>
  backup: Record<string, never>
  'clock/admit-replicas': AdmitReplicasRequest
  'clock/confirm-jump': ConfirmJumpRequest
  'clock/set-back': SetBackRequest
  'cluster/finalize': Record<string, never>
  'cluster/rotate': TrustRequest
  compare: CompareRequest
  'compression/set': CompressionRequest
  'drives/add': AddDriveRequest
  'drives/attach': AttachRequest
  'drives/discard-unreadable': DiscardRequest
  'drives/give-up': GiveUpRequest
  'drives/quarantine': DriveRequest
  'drives/release': DriveRequest
  'drives/release-databases': ReleaseDatabasesRequest
  'drives/reopen': ReopenRequest
  'drives/replace': ReplaceRequest
  'encryption-keys/create': NamedKeyRequest
  'encryption-keys/rotate': NamedKeyRequest
  'heal/pause': Record<string, never>
  'heal/resume': Record<string, never>
  'heal/settings': HealSettings
  'heal/start': Record<string, never>
  'iceberg/disable': IcebergDisableRequest
  'iceberg/enable': IcebergEnableRequest
  'imports/acknowledge': ImportAcknowledgeRequest
  'imports/cancel': ImportCancelRequest
  'imports/check': ImportCheckRequest
  'imports/confirm-deletions': ImportConfirmRequest
  'imports/delete-minio-files': DeleteMinIOFilesRequest
  'imports/finish': ImportFinishRequest
  'imports/open': ImportOpenRequest
  'imports/start': ImportRequest
  'keys/rotate': KeysRequest
  'kms-keys/accept': KMSKey
  'layout/apply': ApplyRequest
  'layout/plan': PlanRequest
  'layout/revert': RevertRequest
  'lifecycle/try': LifecycleTry
  'lost/accept': AcceptLossRequest
  'lost/release': ReleaseLossRequest
  'lost/write-off': WriteOffRequest
  'master-keys/export': Record<string, never>
  'master-keys/import': MasterKeyFile
  'master-keys/rotate': Record<string, never>
  'nodes/readmit': NodeRequest
  'nodes/remove': NodeRequest
  'nodes/reserve': ReserveRequest
  'nodes/unreserve': NodeRequest
  'nodes/zone': ZoneRequest
  'notify/put': NotifyTargetRequest
  'notify/remove': NotifyTargetRequest
  'notify/test': NotifyTargetRequest
  'object/verify': ObjectRequest
  'paused/resume': ResumeRequest
  'quotas/set': QuotaRequest
  'rate-limits/set': RateLimitRequest
  recover: RecoverRequest
  'remotes/grant': RemoteGrantRequest
  'remotes/remove': RemoteName
  'remotes/revoke': RemoteGrantRequest
  'remotes/set': RemoteRequest
  'remotes/set-keys': RemoteKeysRequest
  'remotes/test': RemoteName
  'replication/add': ReplicationAddRequest
  'replication/declare-expiry': ReplicationExpiryRequest
  'replication/enable-versioning': ReplicationVersioningRequest
  'replication/remove': ReplicationRemoveRequest
  'replication/resync': ReplicationResyncRequest
  'replication/retry': ReplicationRetryRequest
  'replication/verify': ReplicationRequest
  'replication/wait': ReplicationWaitRequest
  restore: RestoreRequest
  'rewinds/cancel': RewindCancelRequest
  'rewinds/preview': RewindPreviewRequest
  'rewinds/start': RewindRequest
  'scrub/settings': ScrubSettings
  'scrub/start': ScrubStart
  'state/apply': StateRequest
  'undo-windows/cancel': CancelUndoWindowChangeRequest
  'undo-windows/set': UndoWindowRequest
}

export type PostResponses = {
  'accounts/close': AccountInfo
  'accounts/create': NewAccount
  'accounts/end-sessions': Record<string, never>
  'accounts/key': NewAccount
  'accounts/limits/set': Limits
  'accounts/open': AccountInfo
  'accounts/remove': Record<string, never>
  'alerts/test': AlertTestResults
  backup: BackupFile
  'clock/admit-replicas': Clock
  'clock/confirm-jump': Clock
  'clock/set-back': Clock
  'cluster/finalize': Finalization
  'cluster/rotate': NewTrust
  compare: BucketPage
  'compression/set': CompressedBuckets
  'drives/add': AddDriveAnswer
  'drives/attach': AttachResult
  'drives/discard-unreadable': DiscardResult
  'drives/give-up': GiveUpAnswer
  'drives/quarantine': DriveAnswer
  'drives/release': DriveAnswer
  'drives/release-databases': ReleasedDatabases
  'drives/reopen': DriveAnswer
  'drives/replace': ReplaceAnswer
  'encryption-keys/create': NamedKeys
  'encryption-keys/rotate': NamedKeys
  'heal/pause': HealStatus
  'heal/resume': HealStatus
  'heal/settings': HealStatus
  'heal/start': HealStatus
  'iceberg/disable': IcebergStatus
  'iceberg/enable': IcebergStatus
  'imports/acknowledge': UnconvertedList
  'imports/cancel': ImportList
  'imports/check': ImportCheck
  'imports/confirm-deletions': ImportList
  'imports/delete-minio-files': MinIOFiles
  'imports/finish': ImportList
  'imports/open': ImportList
  'imports/start': ImportList
  'keys/rotate': NewKeys
  'kms-keys/accept': KMSKey
  'layout/apply': PlanReport
  'layout/plan': PlanReport
  'layout/revert': LayoutReport
  'lifecycle/try': LifecycleTrial
  'lost/accept': LossReport
  'lost/release': LossReport
  'lost/write-off': WriteOffResult
  'master-keys/export': MasterKeyFile
  'master-keys/import': MasterKeys
  'master-keys/rotate': MasterKeys
  'nodes/readmit': NodeList
  'nodes/remove': NodeList
  'nodes/reserve': StopCheck
  'nodes/unreserve': Unreserved
  'nodes/zone': NodeList
  'notify/put': NotifyTargets
  'notify/remove': NotifyTargets
  'notify/test': NotifyTargets
  'object/verify': ObjectReport
  'paused/resume': PausedBuckets
  'quotas/set': QuotaList
  'rate-limits/set': RateLimitList
  recover: Recovery
  'remotes/grant': RemoteList
  'remotes/remove': RemoteList
  'remotes/revoke': RemoteList
  'remotes/set': RemoteList
  'remotes/set-keys': RemoteList
  'remotes/test': RemoteList
  'replication/add': ReplicationList
  'replication/declare-expiry': ReplicationList
  'replication/enable-versioning': ReplicationList
  'replication/remove': ReplicationList
  'replication/resync': ReplicationList
  'replication/retry': ReplicationList
  'replication/verify': ReplicationList
  'replication/wait': ReplicationWait
  restore: Restored
  'rewinds/cancel': Rewind
  'rewinds/preview': RewindPreview
  'rewinds/start': Rewind
  'scrub/settings': ScrubReport
  'scrub/start': ScrubReport
  'state/apply': DeclareReport
  'undo-windows/cancel': UndoWindowList
  'undo-windows/set': UndoWindowList
}

export type AcceptLossRequest = {
  plan_number?: string
}

export type AccountInfo = {
  buckets: number
  canonical_id: string
  closed?: string
  created?: string
  id: string
  name: string
  operator?: boolean
  root_keys?: string[]
}

export type AccountLimits = {
  account: string
  buckets: number
  max_buckets?: number
  max_bytes?: number
  name: string
  used_bytes: number
}

export type AccountList = {
  accounts: AccountInfo[] | null
}

export type AccountRequest = {
  account?: string
  name?: string
}

export type ActivityHour = {
  deleted: number
  first: string
  hour: string
  replaced: number
}

export type AddDriveAnswer = {
  drive: number
  path: string
}

export type AddDriveRequest = {
  force?: boolean
  node?: string
  path?: string
}

export type Admission = {
  bucket: string
  expires: string
  up_to: string
}

export type AdmitReplicasRequest = {
  bucket?: string
  seconds?: number
  up_to?: string
}

export type AlertStatus = {
  deployment: string
  targets: AlertTarget[] | null
}

export type AlertTarget = {
  error?: string
  kind: string
  last_delivered?: string
  last_tested?: string
  name: string
}

export type AlertTestResult = {
  error?: string
  kind: string
  name: string
  result: string
}

export type AlertTestResults = {
  targets: AlertTestResult[] | null
}

export type ApplyRequest = {
  drain_drives?: number[]
  drain_nodes?: string[]
  layout?: number
  plan_number?: string
  profile?: string
}

export type AttachRequest = {
  cursor?: string
  node?: string
  path?: string
}

export type AttachResult = {
  copied: number
  damaged: number
  drive: number
  failed: number
  next?: string
  present: number
  problem?: string
  unused: number
  warning?: string
}

export type BackupFile = {
  secret_backup: string
}

export type BackupStatus = {
  dir: string
  error?: string
  last_success?: string
  on_drive?: string
}

export type BucketPage = {
  bytes: number
  excluded?: KeyProblem[]
  excluded_count?: number
  next?: string
  notes?: string[]
  problems: KeyProblem[] | null
  replicated?: boolean
  versions: number
}

export type BucketReplication = {
  bucket: string
  destinations: ReplicationStatus[] | null
  granted: string[] | null
  rules: ReplicationRule[] | null
  versioned: boolean
}

export type BucketUsage = {
  bucket?: string
  bytes: number
  classes?: ClassUsage[]
  delete_markers: number
  noncurrent_bytes: number
  noncurrent_versions: number
  objects: number
  owner?: string
  upload_bytes: number
  uploads: number
  versions: number
}

export type BucketView = {
  at: string
  bucket: string
  earliest?: string
  latest?: string
  name?: string
  reason?: string
  strict: boolean
}

export type CancelUndoWindowChangeRequest = {
  bucket?: string
}

export type CatchUp = {
  drives: number[] | null
  node?: string
  remaining_records: number
}

export type ClassUsage = {
  bytes: number
  class: string
  noncurrent_bytes: number
  noncurrent_versions: number
  objects: number
}

export type Clock = {
  admissions: Admission[] | null
  lifecycle_delay_seconds: number
  lock_time?: string
  lock_time_ahead_seconds: number
  problem?: string
  retained_until?: string
  time: string
}

export type CompareRequest = {
  after?: string
  bucket?: string
  current?: boolean
  data?: boolean
  exact?: boolean
  extra_keys?: string[]
  remote?: string
  remote_bucket?: string
}

export type CompressedBuckets = {
  buckets: string[] | null
}

export type CompressionRequest = {
  bucket?: string
  on?: boolean | null
}

export type ConfirmJumpRequest = {
  time?: string
}

export type DeleteMinIOFilesRequest = {
  accept_changes?: boolean
  destroyed?: string[]
  dry_run?: boolean
}

export type Delivery = {
  failing?: FailingTarget[]
  failing_destinations: number
  failing_targets: number
  unknown_nodes?: string[]
}

export type DiscardRequest = {
  drive?: number
  dry_run?: boolean
  node?: string
  path?: string
  plan?: string
}

export type DiscardResult = {
  bytes: number
  drive: number
  dry_run: boolean
  plan?: string
  shards: number
  unfreed_bytes: number
}

export type DomainLoss = {
  most_members: number
  name: string
  partitions_unreadable: number
  partitions_without_writes: number
}

export type DriveAnswer = {
  after: Redundancy
  before: Redundancy
  drive: number
  dry_run: boolean
  path?: string
  refused?: string
}

export type DriveChange = {
  bytes_in: number
  bytes_out: number
  capacity_bytes: number
  drive: number
  leaving?: boolean
  node?: string
  places_after: number
  places_before: number
  zone?: string
}

export type DriveList = {
  drives: DriveStatus[] | null
  redundancy: Redundancy
  replacements: Replacement[] | null
}

export type DriveRequest = {
  drive?: number
  dry_run?: boolean
  force?: boolean
  node?: string
  path?: string
  reason?: string
}

export type DriveStatus = {
  disk?: string
  file_system?: string
  forked?: boolean
  free_bytes: number
  inodes?: InodeStatus
  metadata?: MetadataStatus
  model?: string
  node?: string
  number: number | null
  out_of_inodes?: boolean
  path: string
  permission_denied?: boolean
  problem?: string
  quarantined_by?: string
  read_errors: number
  reason?: string
  reopen_at?: string
  reserve_bytes?: number
  role?: string
  rolled_back?: boolean
  serial?: string
  serves_reads?: boolean
  since?: string
  stale?: boolean
  state: string
  total_bytes: number
  write_errors: number
}

export type Exposure = {
  drives: number
  nodes: number
  writes_without_node: boolean
  writes_without_zone: boolean
  zones: number
}

export type FailingTarget = {
  bucket?: string
  error?: string
  kind: string
  name: string
  tenant?: boolean
}

export type Failure = {
  error: {
    kind: string
    message: string
  }
  remote_denied?: boolean
}

export type Finalization = {
  cluster_version?: number
  finalized: boolean
  older?: string[]
  waiting?: string[]
}

export type FindingHistory = {
  findings: FindingRecord[] | null
}

export type FindingRecord = {
  absent_since?: string
  appeared: string
  cleared?: string
  code: string
  drives?: number[]
  event?: string
  follows_from?: string
  locations?: string[]
  new?: boolean
  nodes?: string[]
  severity: string
  summary: string
}

export type GiveUpAnswer = {
  drives: number[] | null
  dry_run: boolean
  losses?: string[]
  plan: PlanReport | null
  problem?: string
  refused?: string
  safety?: string
  warnings?: string[]
}

export type GiveUpRequest = {
  accept_loss?: boolean
  drives?: number[]
  dry_run?: boolean
  nodes?: string[]
}

export type Growth = {
  at: number[] | null
  bytes: number[] | null
}

export type HealSettings = {
  rate_bytes_per_second?: number | string | null
}

export type HealStatus = {
  active: number
  awaits_recoding?: boolean
  backlog: number
  blocked: number
  failures: number
  jobs: Job[] | null
  last_error?: string
  lost: LostData[] | null
  lost_count: number
  more_backlog: boolean
  more_lost: boolean
  paused: boolean
  rate_bytes_per_second: number
  read_from: string | null
  state: string
  verified: string | null
  verified_bytes: number
  verified_from: string | null
  verified_registers: number
  verified_shards: number
  why?: string[]
  written_off?: LostData[]
  written_off_count?: number
  written_since_shards: number
}

export type IcebergDisableRequest = {
  bucket?: string
}

export type IcebergEnableRequest = {
  adopt?: boolean
  bucket?: string
}

export type IcebergStatus = {
  bucket: string
  namespaces: number
  path: string
  prefix_in_use: boolean
  purges: number
  state: string
  tables: number
  views: number
  warnings?: string[]
}

export type Import = {
  all_buckets: boolean
  bandwidth: number
  buckets: ImportBucket[] | null
  concurrency: number
  error?: string
  finish_failed?: string
  finish_seconds?: number
  identity_changes?: string[]
  next_pass?: string
  notes?: string[]
  parallel_finish?: boolean
  pass: number
  pass_started: string
  progress?: number
  remaining_seconds?: number
  remote: string
  state: string
}

export type ImportAcknowledgeRequest = {
  all?: boolean
  buckets?: string[]
}

export type ImportBucket = {
  bytes: number
  closed?: boolean
  copied_bytes: number
  copied_versions: number
  counted: boolean
  dropped_rules?: string[]
  error?: string
  held_deletions?: number
  hold_id?: string
  late_writes?: number
  name: string
  notes?: string[]
  problem_count: number
  problems?: KeyProblem[]
  read_only: boolean
  source_changed?: boolean
  state: string
  total_bytes: number
  total_versions: number
  versions: number
  warnings?: string[]
}

export type ImportCancelRequest = {
  buckets?: string[]
  release?: boolean
  remote?: string
}

export type ImportCheck = {
  buckets?: string[]
  dropped_rules?: string[]
  page: BucketPage
  warnings?: string[]
}

export type ImportCheckRequest = {
  after?: string
  allow_public?: boolean
  bucket?: string
  extra_keys?: string[]
  list_buckets?: boolean
  overwrite_settings?: boolean
  remote?: string
  skip_identities?: boolean
}

export type ImportConfirmRequest = {
  bucket?: string
  copies?: number
  hold_id?: string
  remote?: string
}

export type ImportFinishRequest = {
  buckets?: string[]
  dry_run?: boolean
  force?: boolean
  remote?: string
  share_buckets?: boolean
  skip_identities?: boolean
}

export type ImportList = {
  imports: Import[] | null
  notes?: string[]
}

export type ImportOpenRequest = {
  bucket?: string
}

export type ImportRequest = {
  allow_public?: boolean
  bandwidth?: number | string
  buckets?: string[]
  concurrency?: number
  extra_keys?: string[]
  overwrite_settings?: boolean
  remote?: string
  share_buckets?: boolean
  skip_identities?: boolean
}

export type Info = {
  backup?: BackupStatus
  buckets: number
  catching_up?: CatchUp[]
  cluster: string
  compat?: string
  delivery?: Delivery
  drives: number
  drives_online: number
  finalization?: Finalization
  free_bytes: number
  full_first?: number
  full_in_days?: number
  go_version: string
  growth_bytes_per_day: number | null
  heal_state: string
  heal_why?: string[]
  layout: number
  missing?: string[]
  no_leader?: string
  nodes: number
  partitions: number
  profile: string
  ready: boolean
  reason?: string
  reduced_profile: string
  redundancy: Redundancy
  region?: string
  replacements: number
  started: string
  total_bytes: number
  uptime_seconds: number
  usable_free_bytes: number
  verified: string | null
  version: string
  warnings?: string[]
}

export type InodeStatus = {
  free: number
  reserve: number
  total: number
}

export type Job = {
  begun: string | null
  bytes: number
  bytes_per_second: number
  done_registers: number
  drive?: number
  ended: string | null
  findings: number
  kind: string
  last_error?: string
  longest_pause_seconds?: number
  lost?: number
  moves?: number
  moves_done?: number
  path?: string
  pause_seconds?: number
  phase?: string
  registers_per_second: number
  remaining_seconds: number | null
  repaired: number
  shards: number
  state: string
  swaps?: number
  total_registers: number
  transferred_repairs?: number
}

export type KMSKey = {
  name?: string
}

export type KeyProblem = {
  key: string
  problem: string
  version_id?: string
}

export type KeysRequest = {
  keep_seconds?: number
}

export type LayoutDrive = {
  capacity_bytes: number
  drive: number
  given_up?: boolean
  node?: string
  places: number
  zone?: string
}

export type LayoutReport = {
  drives: LayoutDrive[] | null
  expects?: number
  history: PlanRecord[] | null
  narrow?: number
  number: number
  partitions: number
  plan: OpenPlan | null
  profile: string
  recommended_profile?: string
}

export type LifecycleRule = {
  action: string
  bytes: number
  id: string
  locked?: number
  objects: number
  storage_class?: string
}

export type LifecycleStatus = {
  aborted_uploads: number
  begun: string | null
  buckets: number
  drives_that_are_away: number
  ended: string | null
  failed_keys: number
  locked_versions: number
  looked_at: number
  marked: number
  next: string | null
  recoded_bytes: number
  removed_bytes: number
  removed_markers: number
  removed_versions: number
  transitions: number
}

export type LifecycleTrial = {
  at: string
  rules: LifecycleRule[] | null
}

export type LifecycleTry = {
  bucket?: string
  rules?: string
}

export type Limits = {
  accounts: AccountLimits[] | null
  capacity_bytes: number
  default_max_buckets: number
  default_max_bytes: number
  enforced: boolean
  used_bytes: number
}

export type LimitsRequest = {
  account?: string
  default?: boolean
  max_buckets?: number
  max_bytes?: number | string
}

export type LossPlan = {
  drives?: number[]
  empty: number
  partitions: number
  plan_number?: string
  problem?: string
  total: number
  uncertain: number
  warnings?: string[]
}

export type LossReport = {
  accepted: string
  drives?: number[]
  id: number
  partitions?: number[]
  paused_buckets: number
  plan_number: string
  released?: string
  restarting: number
  uncertain?: number[]
}

export type LossReports = {
  losses: LossReport[] | null
}

export type LostData = {
  bucket?: string
  bucket_id: number
  key: string
}

export type LostEntry = {
  bucket?: string
  data_id?: string
  deleted?: boolean
  key?: string
  modified?: string
  part?: number
  size?: number
  state?: string
  upload_id?: string
  version_id?: string
  written_off?: string
}

export type LostPage = {
  entries: LostEntry[] | null
  next?: string
  unknown?: string[]
}

export type MasterKeyFile = {
  secret_keys?: string
  to_drives?: boolean
  unwrap?: boolean
  wrap?: boolean
}

export type MasterKeys = {
  file?: string
  in_use: string
  keys: string[] | null
  moving?: string[]
  on_drives: boolean
  wrapped?: boolean
}

export type May = {
  expires?: string
  may: Record<string, boolean> | null
}

export type MetadataStatus = {
  disk?: string
  file_system?: string
  free_bytes: number
  inodes?: InodeStatus
  path: string
  reserve_bytes?: number
  risk_accepted?: boolean
  total_bytes: number
  used_bytes: number
}

export type MinIOFiles = {
  accepted_loss?: boolean
  change_count: number
  changes?: string[]
  deleted: boolean
  kept: number
  objects: number
  obstacle?: string
}

export type Mine = {
  buckets: MyBucket[] | null
}

export type MyBucket = {
  bucket: string
  bytes: number
  noncurrent_bytes?: number
  noncurrent_versions?: number
  objects: number
  quota_bytes?: number
  upload_bytes?: number
  uploads?: number
}

export type NamedKey = {
  created: string
  keys: number
  name: string
  rotated?: string
}

export type NamedKeyRequest = {
  name?: string
}

export type NamedKeys = {
  keys: NamedKey[] | null
}

export type NewAccount = {
  access_key: string
  buckets: number
  canonical_id: string
  closed?: string
  created?: string
  id: string
  name: string
  operator?: boolean
  root_keys?: string[]
  secret_key: string
}

export type NewKeys = {
  access_key: string
  former_until?: string
  secret_key: string
}

export type NewTrust = {
  note: string
  secret?: string
  what: string
}

export type NodeList = {
  missing: string[] | null
  nodes: NodeStatus[] | null
  warnings?: string[]
}

export type NodeRequest = {
  node?: string
}

export type NodeStatus = {
  address: string
  drive_numbers: number[] | null
  drives?: DriveStatus[]
  drives_away: number[] | null
  flapping?: boolean
  id: string
  leader?: boolean
  name: string
  roles: string[] | null
  s3?: string
  self?: boolean
  since: string | null
  start?: number
  state: string
  unreachable?: string
  version?: string
  zone: string
}

export type NotifyTarget = {
  abandoned: number
  account: string
  arns: string[] | null
  created: string
  error?: string
  failed: number
  failing_since?: string
  format: string
  has_token: boolean
  minio_arn: string
  name: string
  pending: number
  revision?: number
  sent: number
  tls_ca?: string
  tls_cert?: string
  tls_skip_verify?: boolean
  type: string
  url: string
}

export type NotifyTargetRequest = {
  account?: string
  format?: string
  name?: string
  tls_ca?: string
  tls_cert?: string
  tls_secret_key?: string
  tls_skip_verify?: boolean
  token?: string
  url?: string
}

export type NotifyTargets = {
  targets: NotifyTarget[] | null
}

export type ObjectReport = {
  ballot: string
  bucket: string
  data_id: string
  delete_marker?: boolean
  etag: string
  key: string
  last_modified: string
  partition: number
  parts?: number
  profile: string
  rows: RowReport[] | null
  shards: ShardReport[] | null
  size: number
  storage_class: string
  verified: boolean
  version_id: string
  whole: boolean
}

export type ObjectRequest = {
  bucket?: string
  key?: string
}

export type OpenPlan = {
  begun: string
  done: number
  id: number
  layout: number
  leaving?: number[]
  moves: number
  moving: number
  planned: number
  problem?: string
  reverted?: boolean
}

export type Past = {
  at: number[] | null
  failed_per_second: number[] | null
  median_seconds: (number | null)[] | null
  p99_seconds: (number | null)[] | null
  processes?: number
  received_bytes_per_second: number[] | null
  refused_per_second: number[] | null
  requests_per_second: number[] | null
  sent_bytes_per_second: number[] | null
  silent?: string[]
  step_seconds: number
}

export type PausedBucket = {
  bucket: string
  private: boolean
  reason: string
}

export type PausedBuckets = {
  buckets: PausedBucket[] | null
}

export type PlanRecord = {
  begun: string
  done: number
  id: number
  layout: number
  reverted?: boolean
}

export type PlanReport = {
  bytes: number
  domains: DomainLoss[] | null
  drives: DriveChange[] | null
  id?: number
  layout: number
  least_moves: number
  leaving?: number[]
  may_lose_after: Exposure
  may_lose_before: Exposure
  moves: number
  notes?: string[]
  object_bytes_after: number
  object_bytes_before: number
  plan_number: string
  profile?: string
  reasons?: string[]
  recoded_bytes: number | null
  spreads_without_parity?: boolean
  usable_bytes_after: number
  usable_bytes_before: number
  usable_bytes_limit: number
  warning?: string
  warnings?: string[]
  widened?: number
}

export type PlanRequest = {
  drain_drives?: number[]
  drain_nodes?: string[]
  profile?: string
}

export type Profile = {
  kind: string
  profile: string | null
}

export type Quota = {
  account?: string
  bucket?: string
  name?: string
  quota_bytes: number
  used_bytes: number | null
}

export type QuotaList = {
  quotas: Quota[] | null
}

export type QuotaRequest = {
  account?: string
  bucket?: string
  quota_bytes?: number | string | null
}

export type RateLimit = {
  account?: string
  bucket?: string
  bytes_per_second: number
  name?: string
  requests_per_second: number
  user?: string
}

export type RateLimitList = {
  limits: RateLimit[] | null
}

export type RateLimitRequest = {
  account?: string
  bucket?: string
  bytes_per_second?: number | string
  requests_per_second?: number
  user?: string
}

export type RecoverRequest = {
  dry_run?: boolean
  lost?: string[]
  rejoin?: boolean
}

export type Recovery = {
  away: number[] | null
  drives: number[] | null
  dry_run: boolean
  former: Voter[] | null
  generation: number
  rejoin?: Rejoin
  unreachable?: string[]
}

export type Redundancy = {
  behind: number
  catching_up?: number
  disks?: number
  doubtful: number
  here: number
  lost?: number
  may_lose: number
  may_lose_disks: number
  may_lose_nodes?: number
  may_lose_zones?: number
  members: number
  missing_keys?: number
  more_wanting?: boolean
  of_partitions?: number
  partitions: number
  readable: boolean
  reads_need: number
  sound: number
  standing_still?: number
  unknown?: string
  unreadable?: number
  until?: string
  wanting: number
  without_room?: number
  writable: boolean
  writes_need: number
}

export type Rejoin = {
  backup?: string
  forgotten?: string[]
  nodes: string[] | null
}

export type ReleaseDatabasesRequest = {
  drive?: number
}

export type ReleaseLossRequest = {
  id?: number
}

export type ReleasedDatabases = {
  bytes: number
  drive: number
}

export type Remote = {
  access_key: string
  addressing?: string
  created: string
  grants?: RemoteGrant[]
  has_ca: boolean
  name: string
  proxy?: string
  region?: string
  revision?: number
  url: string
}

export type RemoteBucket = {
  exists: boolean
  has_objects?: boolean
  versioned: boolean
}

export type RemoteGrant = {
  account: string
  account_name: string
  buckets: string[] | null
  prefixes?: string[]
  source?: string
}

export type RemoteGrantRequest = {
  account?: string
  buckets?: string[]
  remote?: string
}

export type RemoteKeysRequest = {
  access_key?: string
  name?: string
  secret_key?: string
  session_token?: string
}

export type RemoteList = {
  remotes: Remote[] | null
}

export type RemoteName = {
  name?: string
}

export type RemoteRequest = {
  access_key?: string
  addressing?: string
  ca?: string
  name?: string
  proxy?: string
  region?: string
  secret_key?: string
  session_token?: string
  url?: string
}

export type ReopenRequest = {
  drive?: number
  node?: string
  path?: string
}

export type ReplaceAnswer = {
  after: Redundancy
  before: Redundancy
  checked?: number
  continued: boolean
  dry_run: boolean
  node?: string
  node_id?: string
  old: number
  old_path?: string
  old_state: string
  path: string
  plan?: string
  refused?: string
  replacement?: Replacement
  warnings?: string[]
}

export type ReplaceRequest = {
  dry_run?: boolean
  force?: boolean
  node?: string
  old?: number
  path?: string
  plan?: string
}

export type Replacement = {
  begun: string
  id: number
  new: number
  old: number
  path: string
  phase: string
  problem?: string
}

export type ReplicationAddRequest = {
  bandwidth?: number | string
  bucket?: string
  create_destination?: boolean
  delete_markers?: boolean
  deletes?: boolean
  destination?: string
  drop_tags?: boolean
  existing?: boolean
  prefix?: string
  replicas?: string
  unversioned_destination?: boolean
}

export type ReplicationExpiryRequest = {
  bucket?: string
  days?: number
  destination?: string
}

export type ReplicationList = {
  buckets: BucketReplication[] | null
  notes?: string[]
}

export type ReplicationRemoveRequest = {
  bucket?: string
  destination?: string
  force?: boolean
  id?: string
}

export type ReplicationRequest = {
  bucket?: string
  destination?: string
}

export type ReplicationResyncRequest = {
  bucket?: string
  destination?: string
  forget_withheld?: boolean
}

export type ReplicationRetryRequest = {
  bucket?: string
  destination?: string
  keep?: string
  key?: string
}

export type ReplicationRule = {
  bandwidth: number
  delete_markers: boolean
  deletes: boolean
  destination: string
  disabled?: boolean
  drop_tags?: boolean
  existing: boolean
  id: string
  prefix?: string
  priority: number
  replica_modifications: boolean
  replicas?: string
  storage_class?: string
  tags?: Record<string, string>
  unversioned_destination?: boolean
  warnings?: string[]
}

export type ReplicationStatus = {
  compared?: string
  destination: string
  error?: string
  expiry_days?: number
  failed: number
  failures?: KeyProblem[]
  has_conflicts?: boolean
  last_answer?: string
  lost?: KeyProblem[]
  lost_versions?: number
  misses?: KeyProblem[]
  missing_copies?: number
  missing_replicas?: number
  not_verified?: string
  oldest?: string
  pending: number
  pending_bytes: number
  rechecks?: number
  stalled?: KeyProblem[]
  state: string
  surveyed?: string
  tags_dropped?: boolean
  tags_dropped_key?: string
  unanswered_keys?: number
  verified?: string
  verifying?: boolean
  watermark?: string
  withheld?: KeyProblem[]
  withheld_deletions?: number
}

export type ReplicationVersioningRequest = {
  bucket?: string
  dry_run?: boolean
}

export type ReplicationWait = {
  done: boolean
  status: BucketReplication
  token: string
}

export type ReplicationWaitRequest = {
  bucket?: string
  token?: string
}

export type Reservation = {
  expires: string
  node: string
}

export type ReserveRequest = {
  node?: string
  seconds?: number
}

export type RestoreItem = {
  account?: string
  action: string
  kind: string
  name: string
  reason?: string
}

export type RestoreRequest = {
  dry_run?: boolean
  overwrite?: boolean
  root_keys?: boolean
  secret_backup?: string
}

export type Restored = {
  access_key?: string
  buckets_configured: number
  buckets_kept: number
  buckets_made: number
  changes?: RestoreItem[]
  documents: number
  documents_kept: number
  dry_run: boolean
  kept?: RestoreItem[]
  made: string
  master_keys: number
  skipped?: RestoreItem[]
  store: string
}

export type ResumeRequest = {
  all?: boolean
  buckets?: string[]
  open?: boolean
}

export type RevertRequest = {
  plan?: number
}

export type Rewind = {
  bucket: string
  checked?: number
  counts: RewindCounts
  delete_newer?: boolean
  ended?: string
  error?: string
  keys: RewindKey[] | null
  prefix?: string
  started: string
  state: string
  times?: string
  times_required?: boolean
  to: string
  warnings?: string[]
}

export type RewindActivity = {
  hours: ActivityHour[] | null
  next?: string
}

export type RewindCancelRequest = {
  bucket?: string
}

export type RewindCounts = {
  copied_bytes: number
  deleted: number
  failed: number
  no_version: number
  restored: number
  restored_bytes: number
  skipped: number
  unchanged: number
}

export type RewindKey = {
  error?: string
  key: string
  outcome: string
  version_id?: string
}

export type RewindPreview = {
  counts: RewindCounts
  keys: RewindKey[] | null
  next?: string
  started?: string
  warnings?: string[]
}

export type RewindPreviewRequest = {
  after?: string
  bucket?: string
  delete_newer?: boolean
  prefix?: string
  times?: string
  to?: string
}

export type RewindRequest = {
  bucket?: string
  delete_newer?: boolean
  keep_since?: string
  prefix?: string
  times?: string
  to?: string
}

export type RewindStatus = {
  rewind?: Rewind
}

export type RowReport = {
  drive: number
  path?: string
  state: string
}

export type Scrub = {
  begun: string | null
  bytes: number
  done: number
  drive: number
  findings: number
  last_done: string | null
  path?: string
  shards: number
  state: string
}

export type ScrubReport = {
  drives: Scrub[] | null
  paused: boolean
  period_seconds: number
  warnings?: string[]
  window?: string
}

export type ScrubSettings = {
  paused?: boolean
  period_seconds?: number
  window?: string
}

export type ScrubStart = {
  drive?: number
  node?: string
  path?: string
}

export type SessionsRequest = {
  account?: string
  role?: string
  user?: string
}

export type SetBackRequest = {
  seconds?: number
}

export type ShardReport = {
  annotation?: string
  bytes: number
  chunk: number
  detail?: string
  drive: number
  index: number
  part?: number
  path?: string
  state: string
}

export type SkippedWriteOff = {
  entry: LostEntry
  reason: string
}

export type StateFile = {
  file: string
}

export type StateRequest = {
  dry_run?: boolean
  file?: string
  prune?: boolean
  remove?: string[]
  secrets?: Record<string, string>
}

export type Status = {
  drives: DriveStatus[] | null
  finalization?: Finalization
  missing?: string[]
  no_leader?: string
  profile: string
  ready: boolean
  reason?: string
  repair_backlog: number | null
  uptime_seconds: number
  version: string
  warnings?: string[]
  writes_reason?: string
}

export type StopCheck = {
  id: string
  node: string
  permanent?: boolean
  reasons: string[] | null
  reservation?: Reservation
  safe: boolean
  unknown?: boolean
}

export type StopChecks = {
  nodes: StopCheck[] | null
}

export type Top = {
  access_keys: TopEntry[] | null
  buckets: TopEntry[] | null
  clients: TopEntry[] | null
  drives: TopDrive[] | null
  dropped?: number
  processes: number
  seconds: number
  total: TopEntry
  unreachable?: string[]
  users: TopEntry[] | null
}

export type TopDrive = {
  in_flight: number
  mean_seconds: number
  metadata_seconds: number
  number: number
  operations: number
  path: string
  process: string
  read_seconds: number
  stalled: boolean
  write_seconds: number
}

export type TopEntry = {
  errors: number
  name: string
  received_bytes: number
  requests: number
  seconds: number
  sent_bytes: number
}

export type TraceLine = {
  dropped?: number
  message?: string
  process?: string
  request?: TraceRequest
  type: string
}

export type TraceRequest = {
  access_key?: string
  bucket?: string
  client: string
  code?: string
  error?: string
  first_byte_seconds: number
  id: string
  key?: string
  key_rejected?: boolean
  method: string
  operation: string
  received_bytes: number
  seconds: number
  sent_bytes: number
  status: number
  time: string
  user: string
  user_agent?: string
}

export type TrustRequest = {
  now?: boolean
  what?: string
}

export type UnconvertedBucket = {
  bucket: string
  protections: string[] | null
}

export type UnconvertedList = {
  buckets: UnconvertedBucket[] | null
}

export type UndoWindow = {
  bucket: string
  complete_from?: string
  days: number
  pending?: UndoWindowChange
  starting?: boolean
  strict: boolean
}

export type UndoWindowChange = {
  at: string
  days: number
  strict: boolean
}

export type UndoWindowList = {
  advice?: string[]
  windows: UndoWindow[] | null
}

export type UndoWindowRequest = {
  bucket?: string
  days?: number | null
  dry_run?: boolean
  immediately?: boolean
  strict?: boolean
}

export type Unreserved = {
  released: boolean
}

export type UsableBucket = {
  access?: string
  account_blocks_public_policy?: boolean
  bucket: string
  closed?: boolean
  created: string
  folders?: string[]
  paused?: boolean
  read_only?: boolean
  settings_digest?: string
  shared?: boolean
  strict_undo_window?: boolean
  undo_window_days?: number
  versioning_suspended?: boolean
  warehouse?: boolean
}

export type UsableBuckets = {
  buckets: UsableBucket[] | null
}

export type Usage = {
  buckets: BucketUsage[] | null
  counted_at: string
  exact_at: string | null
  listed: boolean
  took_seconds: number
  total: BucketUsage
}

export type Voter = {
  drive: number
  here: boolean
}

export type WriteOffRequest = {
  entries?: LostEntry[] | null
}

export type WriteOffResult = {
  skipped?: SkippedWriteOff[]
  written_off: number
}

export type ZoneRequest = {
  node?: string
  zone?: string
}

export type DeclareChange = {
  change: string
  error?: string
  line?: number
  thing: string
}

export type DeclareRemoval = {
  stays?: string
  thing: string
}

export type DeclareReport = {
  changes: DeclareChange[] | null
  dry_run?: boolean
  failed?: number
  notes?: string[]
  removals?: DeclareRemoval[]
}

export type DoctorBranch = {
  condition?: string
  if?: string
  irreversible: boolean
  steps: DoctorStep[] | null
}

export type DoctorDiagnosis = {
  findings: DoctorFinding[] | null
  needs_attention: boolean
}

export type DoctorFinding = {
  branches: DoctorBranch[] | null
  code: string
  details?: string[]
  drives?: number[]
  event?: string
  follows_from?: string
  nodes?: string[]
  remotes?: string[]
  severity: string
  summary: string
  tenant?: boolean
}

export type DoctorStep = {
  action: string
  command?: string[]
  count?: number
  drives?: number[]
  node?: string
  path?: string
  text?: string
}
