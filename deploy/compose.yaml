# Runs a standalone server with `docker compose up`. Load the image first:
#   docker load -i ostraka-…-linux-amd64.image.tar
# Each drive is a volume. In production, mount disks at /mnt/ostraka/d1 to d4, owned by user 10001,
# and replace the four volumes with /mnt/ostraka:/data:rslave. Keep the volume "state" off those
# disks: its markers detect a disk that is not mounted.
services:
  ostraka:
    image: ostraka:${VERSION:-0.9.0}
    ports: ["127.0.0.1:9000:9000", "127.0.0.1:9001:9001"] # S3 and the web console
    volumes: ["d1:/data/d1", "d2:/data/d2", "d3:/data/d3", "d4:/data/d4", "state:/state"]
    healthcheck: {test: [CMD, /ostraka, health], interval: 10s, start_period: 60s}
    restart: unless-stopped
    stop_grace_period: 60s
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    ulimits: {nofile: 65536}
volumes: {d1: {}, d2: {}, d3: {}, d4: {}, state: {}}
