# Prometheus and Grafana for the nodes of one of the other two compose files:
#
#   docker-compose -f docker-compose.yml -f docker-compose-observability.yml up -d
#   docker-compose -f docker-compose-cluster.yml -f docker-compose-observability.yml up -d
#
#   Grafana      http://localhost:3000   opens with the dashboard, without a login
#   Prometheus   http://localhost:9099
#
# Both are reachable only from this machine.

x-confined: &confined
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

services:
  prometheus:
    <<: *confined
    image: prom/prometheus:v3.17.1
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=7d
    ports: ["127.0.0.1:9099:9090"]
    volumes:
      - ./deploy/prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  grafana:
    <<: *confined
    image: grafana/grafana:13.3.1
    environment:
      # Read-only access without a login.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      # An update of the bundled Prometheus plugin would fail on the read-only file system, and leave it unloaded.
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
      GF_PLUGINS_PREINSTALL_AUTO_UPDATE: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/lockmgr-dashboards/lockmgr.json
    ports: ["127.0.0.1:3000:3000"]
    tmpfs: [/tmp]
    volumes:
      - ./deploy/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./deploy/grafana/dashboards:/var/lib/lockmgr-dashboards:ro
      - grafana:/var/lib/grafana
    depends_on: [prometheus]

volumes:
  prometheus:
  grafana:
