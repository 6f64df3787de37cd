# Common shapes that the sample in public.yaml happens to lack. They are not part of its result.
x-name: shell that creates a directory for a bucket
services:
  minio:
    entrypoint: sh
    command: [-c, "mkdir -p /data/uploads && /usr/bin/minio server /data"]
    environment: {MINIO_ACCESS_KEY: developer, MINIO_SECRET_KEY: developer-secret}
    volumes: ["./data:/data"]
    healthcheck: {test: [CMD-SHELL, "timeout 5s bash -c ':> /dev/tcp/127.0.0.1/9000' || exit 1"]}
  setup:
    image: mc
    x-script: MC_HOST_s=http://developer:developer-secret@minio:9000 mc stat s/uploads
---
x-name: program name in the command and another path
services:
  minio:
    command: minio server /storage --address :9000
    environment: {MINIO_ROOT_USER: developer, MINIO_ROOT_PASSWORD: developer-secret, MINIO_DEFAULT_BUCKETS: uploads}
    healthcheck: {test: [CMD-SHELL, "mc ready local | grep 'is ready'"]}
  setup:
    image: mc
    x-script: MC_HOST_s=http://developer:developer-secret@minio:9000 mc stat s/uploads
---
x-name: entrypoint script and another user
services:
  minio:
    user: "1000:1000"
    entrypoint: [/bin/bash, -c, "exec /usr/bin/docker-entrypoint.sh minio server data"]
    environment: {MINIO_ROOT_USER: developer, MINIO_ROOT_PASSWORD: developer-secret}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD, ostraka, health]}
---
x-name: wget health check and a directory after the start
services:
  minio:
    entrypoint: [sh, -c, "minio server /data & until wget -q --spider http://localhost:9000/minio/health/ready; do sleep 0.1; done; mkdir /data/uploads; touch /tmp/done; wait"]
    environment: {MINIO_ROOT_USER: developer, MINIO_ROOT_PASSWORD: developer-secret}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD-SHELL, "test -e /tmp/done && wget --no-verbose --tries=1 --spider http://localhost:9000/minio/health/live"]}
  setup:
    image: mc
    x-script: MC_HOST_s=http://developer:developer-secret@minio:9000 mc stat s/uploads
