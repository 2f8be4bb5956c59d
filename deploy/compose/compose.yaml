# Three members with HAProxy, Prometheus and Grafana, for one machine. docs/operate/containers.md says how to build the image.
#
# The members have the ports of `quorate dev`. All ports are published on 127.0.0.1 only, since none needs a login.
name: quorate

x-member: &member
  image: quorate
  pull_policy: never
  command: [start]
  restart: unless-stopped
  # Caches and buffers follow the limit. So do the child processes for shared documents.
  mem_limit: 1g
  stop_grace_period: 30s
  healthcheck:
    # The image has no curl.
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/$$QUORATE_NAME/2381 && printf 'GET /readyz/caught_up HTTP/1.0\r\n\r\n' >&3 && grep -q ' 200 ' <&3
    interval: 5s
    timeout: 5s
    start_period: 1m

x-settings: &settings
  QUORATE_INITIAL_CLUSTER_STATE: auto
  QUORATE_INITIAL_CLUSTER: n1=n1:2380,n2=n2:2380,n3=n3:2380
  QUORATE_DATA_DIR: /var/lib/quorate
  QUORATE_PEER: 0.0.0.0:2380
  QUORATE_ADMIN: 0.0.0.0:2381
  QUORATE_ETCD: 0.0.0.0:2379
  # Kafka and Redis Cluster send their clients on to other nodes, so each network has a listener with its own addresses.
  # The first is published on the host, and `inside` has the usual port for containers.
  QUORATE_KAFKA: 0.0.0.0:9094,inside=0.0.0.0:9092
  QUORATE_REDIS_CLUSTER: 0.0.0.0:7004,inside=0.0.0.0:7000
  QUORATE_POSTGRES: 0.0.0.0:5432
  QUORATE_REDIS: 0.0.0.0:6379
  QUORATE_TEMPORAL: 0.0.0.0:7233
  QUORATE_S3: 0.0.0.0:9000
  QUORATE_WEB: 0.0.0.0:2385

services:
  n1:
    <<: *member
    environment:
      <<: *settings
      QUORATE_NAME: n1
      QUORATE_ADVERTISE_ETCD: http://127.0.0.1:2379
      QUORATE_ADVERTISE_KAFKA: 127.0.0.1:9092,inside=n1:9092
      QUORATE_ADVERTISE_POSTGRES: 127.0.0.1:5433
      QUORATE_ADVERTISE_REDIS: 127.0.0.1:6379
      QUORATE_ADVERTISE_REDIS_CLUSTER: 127.0.0.1:7000,inside=n1:7000
      QUORATE_ADVERTISE_TEMPORAL: 127.0.0.1:7233
      QUORATE_ADVERTISE_S3: 127.0.0.1:9000
      QUORATE_ADVERTISE_WEB: 127.0.0.1:2385
    ports:
      - 127.0.0.1:2379:2379
      - 127.0.0.1:9092:9094
      - 127.0.0.1:5433:5432
      - 127.0.0.1:6379:6379
      - 127.0.0.1:7000:7004
      - 127.0.0.1:7233:7233
      - 127.0.0.1:9000:9000
      - 127.0.0.1:2385:2385
    volumes:
      - n1:/var/lib/quorate

  n2:
    <<: *member
    environment:
      <<: *settings
      QUORATE_NAME: n2
      QUORATE_ADVERTISE_ETCD: http://127.0.0.1:12379
      QUORATE_ADVERTISE_KAFKA: 127.0.0.1:19092,inside=n2:9092
      QUORATE_ADVERTISE_POSTGRES: 127.0.0.1:15433
      QUORATE_ADVERTISE_REDIS: 127.0.0.1:16379
      QUORATE_ADVERTISE_REDIS_CLUSTER: 127.0.0.1:17000,inside=n2:7000
      QUORATE_ADVERTISE_TEMPORAL: 127.0.0.1:17233
      QUORATE_ADVERTISE_S3: 127.0.0.1:19000
      QUORATE_ADVERTISE_WEB: 127.0.0.1:12385
    ports:
      - 127.0.0.1:12379:2379
      - 127.0.0.1:19092:9094
      - 127.0.0.1:15433:5432
      - 127.0.0.1:16379:6379
      - 127.0.0.1:17000:7004
      - 127.0.0.1:17233:7233
      - 127.0.0.1:19000:9000
      - 127.0.0.1:12385:2385
    volumes:
      - n2:/var/lib/quorate

  n3:
    <<: *member
    environment:
      <<: *settings
      QUORATE_NAME: n3
      QUORATE_ADVERTISE_ETCD: http://127.0.0.1:22379
      QUORATE_ADVERTISE_KAFKA: 127.0.0.1:29092,inside=n3:9092
      QUORATE_ADVERTISE_POSTGRES: 127.0.0.1:25433
      QUORATE_ADVERTISE_REDIS: 127.0.0.1:26379
      QUORATE_ADVERTISE_REDIS_CLUSTER: 127.0.0.1:27000,inside=n3:7000
      QUORATE_ADVERTISE_TEMPORAL: 127.0.0.1:27233
      QUORATE_ADVERTISE_S3: 127.0.0.1:29000
      QUORATE_ADVERTISE_WEB: 127.0.0.1:22385
    ports:
      - 127.0.0.1:22379:2379
      - 127.0.0.1:29092:9094
      - 127.0.0.1:25433:5432
      - 127.0.0.1:26379:6379
      - 127.0.0.1:27000:7004
      - 127.0.0.1:27233:7233
      - 127.0.0.1:29000:9000
      - 127.0.0.1:22385:2385
    volumes:
      - n3:/var/lib/quorate

  # One address for all members: `proxy` with the usual ports for containers, and these for the host.
  proxy:
    image: haproxy:3.2
    command: [-f, /etc/quorate/haproxy.cfg]
    restart: unless-stopped
    environment:
      NODE1: n1
      NODE2: n2
      NODE3: n3
      LISTEN: 0.0.0.0
      FOLLOW_DNS: "1"
      SECOND_LISTENERS: "1"
    ports:
      - 127.0.0.1:32379:2379
      - 127.0.0.1:39092:9094
      - 127.0.0.1:35433:5432
      - 127.0.0.1:36379:6379
      - 127.0.0.1:37000:7004
      - 127.0.0.1:37233:7233
      - 127.0.0.1:39000:9000
      - 127.0.0.1:32385:2385
      - 127.0.0.1:8404:8404
    volumes:
      - ../haproxy/haproxy.cfg:/etc/quorate/haproxy.cfg:ro

  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/quorate/prometheus.yaml, --storage.tsdb.path=/prometheus]
    restart: unless-stopped
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./prometheus.yaml:/etc/quorate/prometheus.yaml:ro
      - ../../packaging/prometheus:/etc/quorate/rules:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/quorate/dashboards/quorate.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    ports:
      - 127.0.0.1:3000:3000
    volumes:
      - ./grafana_source.yaml:/etc/grafana/provisioning/datasources/quorate.yaml:ro
      - ./grafana_dashboards.yaml:/etc/grafana/provisioning/dashboards/quorate.yaml:ro
      - ../../packaging/grafana:/etc/quorate/dashboards:ro

volumes:
  n1:
  n2:
  n3:
  prometheus:
