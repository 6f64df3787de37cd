# A Kubernetes Job that creates an application's bucket, user and access key. It is safe to repeat.
# See docs/operations/kubernetes.md#creating-an-applications-bucket-and-key.
apiVersion: v1
kind: ConfigMap
metadata:
  name: uploads-state
data:
  state.yaml: |
    buckets:
      uploads: {}
    users:
      uploads:
        keys: {uploads-key: "env:APP_SECRET_KEY"}
        inline:
          own-bucket:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: ["s3:ListBucket", "s3:GetBucketLocation"]
                Resource: "arn:aws:s3:::uploads"
              - Effect: Allow
                Action: ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
                Resource: "arn:aws:s3:::uploads/*"
---
apiVersion: batch/v1
kind: Job
metadata:
  name: uploads-setup
spec:
  backoffLimit: 10 # The Job retries while the cluster starts.
  ttlSecondsAfterFinished: 600
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: apply
          image: REGISTRY/ostraka:0.9.0
          args: [admin, apply, /state/state.yaml]
          env:
            - name: OSTRAKA_ENDPOINT
              value: http://store-ostraka:9000
            - name: OSTRAKA_ACCESS_KEY
              valueFrom: {secretKeyRef: {name: store-root, key: OSTRAKA_ROOT_ACCESS_KEY}}
            - name: OSTRAKA_SECRET_KEY
              valueFrom: {secretKeyRef: {name: store-root, key: OSTRAKA_ROOT_SECRET_KEY}}
            - name: APP_SECRET_KEY
              valueFrom: {secretKeyRef: {name: uploads-s3, key: AWS_SECRET_ACCESS_KEY}}
          volumeMounts:
            - {name: state, mountPath: /state, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - name: state
          configMap: {name: uploads-state}
