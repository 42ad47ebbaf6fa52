# The alert on Kafka Connect's failed tasks.
rule_files: [../../../../deploy/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a lasting failure fires, also across a change of the coordinator, and one that is restarted at once does not
    interval: 1m
    input_series:
      - {series: 'barnabas_connect_failures{job="barnabas",instance="a",group="g",connector="broken"}', values: 1x2 stale}
      - {series: 'barnabas_connect_failures{job="barnabas",instance="b",group="g",connector="broken"}', values: _x4 1x5 stale}
      - {series: 'barnabas_connect_failures{job="barnabas",instance="a",group="g",connector="restarted"}', values: 1x1 stale}
    promql_expr_test:
      - eval_time: 6m
        expr: &firing count by (connector) (ALERTS{alertname="BarnabasConnectorFailed",alertstate="firing"})
        exp_samples: [{labels: '{connector="broken"}', value: 1}]
      - {eval_time: 13m, expr: *firing, exp_samples: []}
