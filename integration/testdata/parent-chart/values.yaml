secretKey: the-first-secret-of-the-shop
global:
  imagePullSecrets: [registry]

objectStore:
  nodes: 1
  image: {tag: new}
  rootKeysSecret: root
  drives: {count: 1, size: 1024Gi}
  metadataVolumes: {count: 1, size: 0.5Gi}
  strictPlacement: true
  state:
    buckets:
      uploads: {versioning: enabled, quota: 1000000000}
      invoices: {}
    policies:
      uploads:
        document:
          Version: 2012-10-17
          Statement:
            - {Effect: Allow, Action: ["s3:GetObject", "s3:PutObject"], Resource: "arn:aws:s3:::uploads/${aws:username}/*"}
    users:
      shop:
        policies: [uploads]
        keys: {shop-key: "secret:{{ .Release.Name }}-s3/secret-key"}
  ingress:
    enabled: true
    className: nginx
    host: s3.example.net
    consoleHost: console.example.net
    extraHosts: ["*.s3.example.net"]
    tls: [{secretName: s3-tls, hosts: [s3.example.net, console.example.net]}]
  service: {annotations: {example.net/owner: shop}}
  podAnnotations: {example.net/owner: shop}
  podLabels: {team: shop}
  podSecurityContext: {runAsUser: 1000680000, fsGroup: 1000680000}
  resources: {requests: {memory: 128Mi}}
  extraEnv: [{name: OSTRAKA_REGION, value: us-east-1}]
  extraVolumes: [{name: logs, emptyDir: {}}]
  extraVolumeMounts: [{name: logs, mountPath: /logs}]
  settings: {audit-log: /logs/audit.log, accept-metadata-risk: true}
