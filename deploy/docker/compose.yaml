# Three nodes on one machine, with TLS, API keys and encrypted credentials. See README.md for the commands.
name: pushrail

x-node: &node
  image: pushrail:0.3.0
  pull_policy: never
  depends_on:
    setup: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 40s # must be longer than shutdown.limit
  read_only: true
  tmpfs: [/tmp] # for backup, restore and doctor
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits: {nofile: 65536}
  logging: {driver: local} # rotates the log files
  healthcheck:
    test: [CMD, curl, -fsS, --cacert, /etc/pushrail/secrets/ca.crt, "https://localhost:7402/readyz"]
    interval: 5s
    timeout: 5s
    start_period: 10m

x-environment: &environment
  # Client settings for `docker compose exec node-1 pushrail …`.
  PUSHRAIL_SERVER: https://node-1:7400,https://node-2:7400,https://node-3:7400
  PUSHRAIL_CA_FILE: /etc/pushrail/secrets/ca.crt
  PUSHRAIL_API_KEY_FILE: /etc/pushrail/secrets/first-key

services:
  setup:
    image: pushrail:0.3.0
    pull_policy: never
    user: "0:0"
    network_mode: none
    entrypoint: [sh, /setup.sh]
    volumes:
      - ./setup.sh:/setup.sh:ro
      - ./secrets:/secrets
      - ./backups:/backups

  node-1:
    <<: *node
    environment:
      <<: *environment
      PUSHRAIL_NODE_ID: "1"
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7412:7402"]
    volumes:
      - data-1:/var/lib/pushrail
      - ./secrets/node-1:/etc/pushrail/secrets:ro
      - ./backups:/backups

  node-2:
    <<: *node
    environment:
      <<: *environment
      PUSHRAIL_NODE_ID: "2"
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7422:7402"]
    volumes:
      - data-2:/var/lib/pushrail
      - ./secrets/node-2:/etc/pushrail/secrets:ro
      - ./backups:/backups

  node-3:
    <<: *node
    environment:
      <<: *environment
      PUSHRAIL_NODE_ID: "3"
    ports: ["127.0.0.1:7430:7400", "127.0.0.1:7432:7402"]
    volumes:
      - data-3:/var/lib/pushrail
      - ./secrets/node-3:/etc/pushrail/secrets:ro
      - ./backups:/backups

volumes:
  data-1:
  data-2:
  data-3:
