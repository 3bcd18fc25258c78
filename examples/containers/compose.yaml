# Three controllers on kraftd, and three brokers on Java. Clients connect to localhost:29092.
#   docker build -t kafka-with-kraftd .
#   docker compose up -d
# To go back to Java, write KRAFTD=off into the file .env, and run the second command again.

x-node: &node
  CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller-1:9093,2@controller-2:9093,3@controller-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

x-controller-settings: &controller-settings
  <<: *node
  KRAFTD: "${KRAFTD:-on}"
  KAFKA_PROCESS_ROLES: controller
  KAFKA_LISTENERS: CONTROLLER://:9093

x-broker-settings: &broker-settings
  <<: *node
  KAFKA_PROCESS_ROLES: broker
  KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,HOST:PLAINTEXT
  # With these, producers wait less when leaders change. docs/BROKERS.md has the price.
  KAFKA_REPLICA_FETCH_BACKOFF_MS: 200
  KAFKA_REPLICA_FETCH_WAIT_MAX_MS: 200
  # New containers may get each other's addresses, so the brokers must not cache them.
  KAFKA_OPTS: -Dsun.net.inetaddr.ttl=0

x-controller: &controller
  image: kafka-with-kraftd
  stop_grace_period: 1m
  healthcheck: {test: nc -z localhost 9093, interval: 2s, retries: 30}

x-broker: &broker
  image: apache/kafka:4.3.1
  stop_grace_period: 1m
  depends_on:
    controller-1: {condition: service_healthy}
    controller-2: {condition: service_healthy}
    controller-3: {condition: service_healthy}

services:
  controller-1:
    <<: *controller
    volumes: ["controller-1:/var/lib/kafka/data"]
    environment:
      <<: *controller-settings
      KAFKA_NODE_ID: 1
  controller-2:
    <<: *controller
    volumes: ["controller-2:/var/lib/kafka/data"]
    environment:
      <<: *controller-settings
      KAFKA_NODE_ID: 2
  controller-3:
    <<: *controller
    volumes: ["controller-3:/var/lib/kafka/data"]
    environment:
      <<: *controller-settings
      KAFKA_NODE_ID: 3
  broker-4:
    <<: *broker
    ports: ["127.0.0.1:29092:9092"]
    volumes: ["broker-4:/var/lib/kafka/data"]
    environment:
      <<: *broker-settings
      KAFKA_NODE_ID: 4
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://broker-4:19092,HOST://localhost:29092
  broker-5:
    <<: *broker
    ports: ["127.0.0.1:39092:9092"]
    volumes: ["broker-5:/var/lib/kafka/data"]
    environment:
      <<: *broker-settings
      KAFKA_NODE_ID: 5
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://broker-5:19092,HOST://localhost:39092
  broker-6:
    <<: *broker
    ports: ["127.0.0.1:49092:9092"]
    volumes: ["broker-6:/var/lib/kafka/data"]
    environment:
      <<: *broker-settings
      KAFKA_NODE_ID: 6
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://broker-6:19092,HOST://localhost:49092

volumes:
  controller-1:
  controller-2:
  controller-3:
  broker-4:
  broker-5:
  broker-6:
