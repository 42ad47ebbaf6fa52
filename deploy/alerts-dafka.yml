# Alert rules for a Dafka mesh, with or without brokers. Scrape towers and stores in a job whose name begins with "dafka".
# docs/dafka.md#deploy-a-mesh describes the metrics.
groups:
  - name: dafka
    rules:
      - alert: BarnabasDafkaNodeDown
        expr: up{job=~"dafka.*"} == 0 or dafka_towers == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is down or reaches no tower."
          description: While a store is away, records have one copy less. Without any tower, the mesh stops.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-dafka-store-or-tower-is-down

      - alert: BarnabasDafkaLag
        expr: dafka_lag_records > 0 or barnabas_bridge_lag_records > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} records behind the mesh."
          description: It is too slow, cannot write, or waits for records that no reachable store has.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-dafka-store-or-bridge-lags

      - alert: BarnabasDafkaCopiesMissing
        expr: dafka_missing_records > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} records, and cannot fetch them."
          description: Start the stores that are down. barnabas dafka status shows how many copies are left.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#dafka-records-lack-copies-or-are-damaged

      - alert: BarnabasDafkaDamage
        expr: dafka_damaged_records_total > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has found damaged records since it started."
          description: The store fetches them from other stores. Check its disk.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#dafka-records-lack-copies-or-are-damaged

      - alert: BarnabasDafkaStoreRefuses
        expr: dafka_disk_full == 1 or rate(dafka_refused_records_total[5m]) > 0 or rate(dafka_strangers_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} rejects records from Dafka producers."
          description: Its disk is full or failing, or it has reached its partition limit. The log has the cause.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#dafka-records-are-rejected
