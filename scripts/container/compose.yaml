# Three servers, and a front end that is the application's one address: redis:6379, or 127.0.0.1:6379 on the host.
# Sentinel clients can do without it, and ask kv1, kv2 and kv3 at port 26379.
# scripts/build packed && KV_REDIS_PASSWORD=... docker compose -f scripts/container/compose.yaml up
# An application's file can `include` this one, and depend on redis with the condition service_healthy.
# The archive is in a volume of this host. To survive the loss of the host, set KV_ARCHIVE=s3://BUCKET/PREFIX.
name: kv

x-common: &common
  build: { context: ../../bin, dockerfile: ../scripts/container/Containerfile }
  restart: unless-stopped
  stop_grace_period: 1m
  environment:
    KV_REDIS_PASSWORD: ${KV_REDIS_PASSWORD:?choose a password}
    # For an archive in S3. They are passed on if they are set.
    AWS_REGION:
    AWS_ENDPOINT_URL:
    AWS_ACCESS_KEY_ID:
    AWS_SECRET_ACCESS_KEY:

services:
  kv1:
    <<: *common
    command: server --advertise kv1 --peers kv1,kv2,kv3 --sentinel-port 26379 --archive ${KV_ARCHIVE:-/archive} --http [::]:9780 --insecure
    volumes: ["kv1:/data", "archive:/archive"]
    ports: ["127.0.0.1:9780:9780"]
  kv2:
    <<: *common
    command: server --advertise kv2 --peers kv1,kv2,kv3 --sentinel-port 26379 --archive ${KV_ARCHIVE:-/archive} --http [::]:9780 --insecure
    volumes: ["kv2:/data", "archive:/archive"]
  kv3:
    <<: *common
    command: server --advertise kv3 --peers kv1,kv2,kv3 --sentinel-port 26379 --archive ${KV_ARCHIVE:-/archive} --http [::]:9780 --insecure
    volumes: ["kv3:/data", "archive:/archive"]
  redis:
    <<: *common
    command: redis --listen [::]:6379 --addr kv1:9666,kv2:9666,kv3:9666 --insecure
    ports: ["127.0.0.1:6379:6379"]
    # It is healthy once the cluster serves. It does not wait for each server to be healthy, since any one may be down.
    depends_on: [kv1, kv2, kv3]

volumes: { kv1: {}, kv2: {}, kv3: {}, archive: {} }
