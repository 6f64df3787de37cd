# The MinIO services of 20 public projects on GitHub, chosen by their position in file listings before
# any was run: 10 files named docker-compose.minio.yml, 5 named minio/docker-compose.yml, and 5 CI
# jobs in .github/workflows/minio.yml. Each document has the shape of one of them, in new words.
#
# The image of "minio" is the one under test. A "setup" service with the image "mc" or "runner" is a
# script that runs with the real clients. x-fails is the error that a file ends with.
x-name: setup in the server's image
services:
  minio:
    command: server /data
    environment: {MINIO_ROOT_USER: archiver, MINIO_ROOT_PASSWORD: archiver-secret}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD, curl, -fs, "http://localhost:9000/minio/health/live"]}
  setup:
    entrypoint: [sh, -c, "mc alias set local http://minio:9000 archiver archiver-secret && mc mb --ignore-existing local/archive"]
---
x-name: minio as the entrypoint
services:
  minio:
    entrypoint: [minio]
    command: [server, /data, --console-address, ":9001"]
    environment: {MINIO_ROOT_USER: clinic, MINIO_ROOT_PASSWORD: clinic-secret}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD, mc, ready, local]}
---
x-name: setup with CORS rules
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: minioadmin, MINIO_ROOT_PASSWORD: minioadmin}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"]}
  setup:
    image: mc
    x-script: |
      mc alias set s http://minio:9000 minioadmin minioadmin
      mc mb --ignore-existing s/clips
      mc anonymous set none s/clips
      echo '<CORSConfiguration><CORSRule><AllowedMethod>PUT</AllowedMethod><AllowedOrigin>http://localhost:5173</AllowedOrigin>
        <AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>600</MaxAgeSeconds></CORSRule></CORSConfiguration>' >rules.xml
      mc cors set s/clips rules.xml
---
x-name: well-known credentials
services:
  minio:
    command: server /data --console-address :9001
    environment: {MINIO_ROOT_USER: minioadmin, MINIO_ROOT_PASSWORD: minioadmin}
    volumes: ["store:/data"]
---
x-name: allowed origins and a public bucket
services:
  minio:
    command: server /data --console-address ":9001"
    environment:
      MINIO_ROOT_USER: minioadmin
      MINIO_ROOT_PASSWORD: minioadmin
      MINIO_API_CORS_ALLOW_ORIGIN: http://localhost:5173,https://app.example.net
    volumes: ["store:/data"]
  setup:
    image: mc
    x-script: |
      for attempt in $(seq 60); do mc alias set s http://minio:9000 minioadmin minioadmin && break; sleep 1; done
      mc mb --ignore-existing s/pictures
      mc anonymous set download s/pictures
      echo hello | mc pipe s/pictures/hello
      curl -fsi -H 'Origin: https://app.example.net' http://minio:9000/pictures/hello | grep -i '^access-control-allow-origin: https://app.example.net'
---
x-name: setup with a limited user
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: operator, MINIO_ROOT_PASSWORD: 5f1c0a7e9b3d48c2a6e0f4b8d2c6a1e57b9d3f0c4a8e2b61}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD, mc, ready, local]}
  setup:
    image: mc
    x-script: |
      mc alias set s http://minio:9000 operator 5f1c0a7e9b3d48c2a6e0f4b8d2c6a1e57b9d3f0c4a8e2b61
      mc mb --ignore-existing s/wiki
      echo '{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Resource": "arn:aws:s3:::wiki", "Action": ["s3:GetBucketLocation", "s3:ListBucket"]},
        {"Effect": "Allow", "Resource": "arn:aws:s3:::wiki/*", "Action": ["s3:DeleteObject", "s3:GetObject", "s3:PutObject"]}]}' >wiki.json
      mc admin user add s wiki wiki-secret
      mc admin policy create s wiki wiki.json
      mc admin policy attach s wiki --user wiki
      MC_HOST_app=http://wiki:wiki-secret@minio:9000 mc cp wiki.json app/wiki/
---
x-name: credentials from the caller
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: analyst, MINIO_ROOT_PASSWORD: analyst-secret}
    volumes: ["store:/data"]
---
x-name: bind mount and replaced policies
services:
  minio:
    command: [server, /data, --console-address, ":9001"]
    environment: {MINIO_ROOT_USER: billing, MINIO_ROOT_PASSWORD: billing-secret}
    volumes: ["./var/store:/data"]
    healthcheck: {test: [CMD, curl, -f, "http://127.0.0.1:9000/minio/health/live"]}
  setup:
    image: mc
    x-script: |
      mc alias set s http://minio:9000 billing billing-secret
      mc mb --ignore-existing s/invoices
      mc anonymous set none s/invoices
      mc anonymous get s/invoices | grep private
      echo '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Resource": "arn:aws:s3:::invoices/*", "Action": ["s3:GetObject", "s3:PutObject"]}]}' >p.json
      for run in first second; do
        if mc admin policy info s worker; then
          mc admin policy detach s worker --user worker
          mc admin policy remove s worker
        fi
        mc admin policy create s worker p.json
        mc admin user add s worker worker-secret
        mc admin policy attach s worker --user worker
      done
---
x-name: curl health check
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: minioadmin, MINIO_ROOT_PASSWORD: minioadmin456}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"]}
---
x-name: mc health check and one bucket
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: writer, MINIO_ROOT_PASSWORD: writer-secret}
    volumes: ["store:/data"]
    healthcheck: {test: [CMD, mc, ready, local]}
  setup:
    image: mc
    x-script: mc alias set writer http://minio:9000 writer writer-secret && mc mb --ignore-existing writer/writer
---
x-name: punctuation in the password
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: "store_Owner!"}
    volumes: ["store:/data"]
---
x-name: legacy variables and a CA directory
services:
  minio:
    command: server /data
    environment: {MINIO_ACCESS_KEY: cache, MINIO_SECRET_KEY: cache-secret}
    volumes: ["/srv/cache:/data", "./authorities/:/root/.minio/certs/CAs/"]
    healthcheck: {test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"]}
---
x-name: server pool
x-fails: is a MinIO server pool
services:
  minio:
    command: server --console-address ":9001" http://node{1...2}/data{1...2}
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: S@mple-secret}
    volumes: ["one:/data1", "two:/data2"]
    healthcheck: {test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"]}
---
x-name: short credentials
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: houseUser, MINIO_ROOT_PASSWORD: housePass}
    volumes: ["store:/data"]
---
x-name: bind mount
services:
  minio:
    command: server /data --console-address ":9001"
    environment: {MINIO_ROOT_USER: minio, MINIO_ROOT_PASSWORD: minio123}
    volumes: ["./data:/data"]
---
x-name: CI service without a command
services:
  minio:
    environment: {MINIO_ROOT_USER: minioadmin, MINIO_ROOT_PASSWORD: minioadmin}
    healthcheck: {test: [CMD-SHELL, "mc ready local || exit 1"]}
  setup:
    image: runner
    x-script: |
      export AWS_ACCESS_KEY_ID=minioadmin AWS_SECRET_ACCESS_KEY=minioadmin
      aws --endpoint-url http://minio:9000 s3 mb s3://scratch
      aws --endpoint-url http://minio:9000 s3 rb s3://scratch --force
---
x-name: CI step that waits for readiness
services:
  minio:
    command: server /data
    environment: {MINIO_ROOT_USER: job_access, MINIO_ROOT_PASSWORD: job_secret_of_ci}
  setup:
    image: runner
    x-script: curl --fail --silent --retry 60 --retry-delay 1 --retry-all-errors http://minio:9000/minio/health/ready
---
x-name: CI step that waits for liveness
services:
  minio:
    command: server /data
    environment: {MINIO_ROOT_USER: minioadmin, MINIO_ROOT_PASSWORD: minioadmin}
  setup:
    image: runner
    x-script: |
      for attempt in $(seq 3000); do curl -sf http://minio:9000/minio/health/live && break; sleep 0.02; done
      mc alias set s http://minio:9000 minioadmin minioadmin
      mc mb s/4results --ignore-existing
---
x-name: CI step with legacy variables
services:
  minio:
    command: server /data
    environment: {MINIO_ACCESS_KEY: NOPQRSTUVWXYZA, MINIO_SECRET_KEY: "9876543210"}
    volumes: ["/tmp/objects:/data", "/tmp/settings:/root/.minio"]
  setup:
    image: runner
    x-script: |
      export AWS_ACCESS_KEY_ID=NOPQRSTUVWXYZA AWS_SECRET_ACCESS_KEY=9876543210
      echo text >note
      for command in 'mb s3://notes' 'cp note s3://notes' 'rm s3://notes/note' 'rb s3://notes'; do aws --endpoint-url http://minio:9000/ s3 $command; done
---
x-name: CI service that updates MinIO
x-fails: does not support this call
services:
  minio:
    environment: {MINIO_ROOT_USER: minioadmin, MINIO_ROOT_PASSWORD: minioadmin}
    healthcheck: {test: [CMD-SHELL, "curl --silent http://localhost:9000/minio/health/live"]}
  setup:
    image: runner
    x-script: |
      mc alias set s http://minio:9000 minioadmin minioadmin
      mc admin update s --yes
      mc mb s/sample
