rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: the link between the sites breaks after a minute
    interval: 15s
    input_series:
      - {series: 'weir_provider_reachable{instance="gw"}', values: '1x3 0x20'}
      - {series: 'weir_replication{instance="gw", group="main", state="on"}', values: '1x24'}
      - {series: 'weir_health{instance="gw", state="degraded"}', values: '0x3 1x20'}
      - {series: 'weir_gateway_silent{instance="p1", gateway="gw", group="main", id="1"}', values: '0x4 1x20'}
      - {series: 'weir_gateway_silent{instance="p2", gateway="gw", group="main", id="1"}', values: '0x4 1x20'}
      - {series: 'weir_point_age_seconds{instance="p1", gateway="gw", group="main", id="1"}', values: '0x3 0+15x20'}
      - {series: 'weir_point_age_seconds{instance="p2", gateway="gw", group="main", id="1"}', values: '0x3 0+15x20'}
      - {series: 'weir_provider_reachable{instance="alone"}', values: '0x24'}
      - {series: 'weir_replication{instance="alone", group="main", state="off"}', values: '1x24'}
      - {series: 'weir_lag_seconds{instance="alone", group="main"}', values: '900x24'}
    alert_rule_test:
      - {eval_time: 1m, alertname: WeirGatewaySilent}
      - {eval_time: 1m, alertname: WeirProviderUnreachable}
      - {eval_time: 3m, alertname: WeirLag}
      - eval_time: 90s
        alertname: WeirGatewaySilent
        exp_alerts:
          - exp_labels: {severity: critical, gateway: gw, group: main, id: "1"}
            exp_annotations:
              summary: "Gateway gw is unreachable; the newest point of group main is 30s old"
              description: "Check the gateway and the link. If its site is lost, run on a provider node: weir failover gw/main"
              runbook: "runbooks/site-lost.md"
      - eval_time: 90s
        alertname: WeirProviderUnreachable
        exp_alerts:
          - exp_labels: {severity: critical, instance: gw}
            exp_annotations:
              summary: "gw reaches no provider node: new writes have no second copy"
              description: "Check the provider nodes and the link. Replication resumes automatically when they are back."
              runbook: "runbooks/outage.md"
      - eval_time: 2m
        alertname: WeirNotHealthy
        exp_alerts:
          - exp_labels: {severity: warning, instance: gw, state: degraded}
            exp_annotations:
              summary: "Weir at gw is degraded"
              description: "weir status says why, and what to do."
              runbook: "runbooks/README.md#by-symptom"
  - interval: 15s
    input_series:
      - {series: 'up{job="weir", instance="gw"}', values: '1x8 0x12'}
      - {series: 'weir_lag_seconds{instance="gw", group="main"}', values: '1x4 31x20'}
      - {series: 'weir_lag_objective_seconds{instance="gw", group="main"}', values: '30x24'}
      - {series: 'weir_lag_seconds{instance="other", group="main"}', values: '31x24'}
      - {series: 'weir_log_used_bytes{instance="gw", group="main"}', values: '10x4 81x20'}
      - {series: 'weir_log_budget_bytes{instance="gw", group="main"}', values: '100x24'}
      - {series: 'weir_replication{instance="gw", group="main", state="blocked"}', values: '0x4 1x20'}
      - {series: 'weir_replication{instance="source", group="main", state="moved"}', values: '0x4 1x20'}
      - {series: 'weir_replication{instance="source", group="main", state="on"}', values: '1x4 0x20'}
      - {series: 'weir_disk_full{instance="gw", group="main"}', values: '0x4 1x20'}
      - {series: 'weir_disk_clean{instance="gw", volume="v", place="/d"}', values: '1x4 0x100'}
      - {series: 'weir_node_reachable{instance="gw", node="n1"}', values: '1x4 0x20'}
      - {series: 'weir_node_reachable{instance="gw", node="n2"}', values: '1x24'}
      - {series: 'weir_alert_firing{instance="gw", rule="capacity", subject="/data", level="warning"}', values: '_x4 1x20'}
      - {series: 'weir_group_held_bytes{instance="gw", group="main"}', values: '50x4 95x20'}
      - {series: 'weir_group_quota_bytes{instance="gw", group="main"}', values: '100x24'}
      - {series: 'weir_group_held_bytes{instance="other", group="main"}', values: '95x24'}
    alert_rule_test:
      - {eval_time: 1m, alertname: WeirLag}
      - eval_time: 3m
        alertname: WeirLag
        exp_alerts:
          - exp_labels: {severity: warning, instance: gw, group: main}
            exp_annotations:
              summary: "Group main at gw is 31s behind"
              description: "weir group lag main shows what slows it down."
              runbook: "guide/troubleshooting.md#lag-grows"
      - {eval_time: 2m, alertname: WeirDown}
      - eval_time: 4m
        alertname: WeirDown
        exp_alerts:
          - exp_labels: {severity: critical, job: weir, instance: gw}
            exp_annotations:
              summary: "Weir at gw is unreachable"
              description: "Check its log and its machine; hosts may have lost their volumes."
              runbook: "runbooks/README.md"
      - {eval_time: 1m, alertname: WeirLogFillsUp}
      - eval_time: 3m
        alertname: WeirLogFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: gw, group: main}
            exp_annotations:
              summary: "The write log of group main at gw is 81% full"
              description: "When it is full, epochs are moved to the base and points become coarser. Bring the provider back, or give it more with --log-budget."
              runbook: "guide/troubleshooting.md#lag-grows"
      - {eval_time: 30s, alertname: WeirReplicationStandsStill}
      - eval_time: 2m
        alertname: WeirReplicationStandsStill
        exp_alerts:
          - exp_labels: {severity: critical, instance: gw, group: main, state: blocked}
            exp_annotations:
              summary: "Replication of group main at gw is blocked"
              description: "weir group show lists what can be decided."
              runbook: "guide/troubleshooting.md#a-group-that-is-read-only"
      - eval_time: 2m
        alertname: WeirDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: gw, group: main}
            exp_annotations:
              summary: "There is no space for new writes to group main at gw"
              description: "Free space on the file system of the data directory. Writes resume automatically."
              runbook: "runbooks/disk-full.md#the-gateways-disk-is-full"
      - {eval_time: 10m, alertname: WeirDiskNotClean}
      - eval_time: 20m
        alertname: WeirDiskNotClean
        exp_alerts:
          - exp_labels: {severity: warning, instance: gw, volume: v, place: /d}
            exp_annotations:
              summary: "Disk /d of volume v has not been clean for 15 minutes"
              description: "weir disk list says why."
              runbook: "runbooks/disk-full.md#a-standby-disk-cannot-be-written"
      - eval_time: 3m
        alertname: WeirNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, node: n1}
            exp_annotations:
              summary: "Provider node n1 is unreachable"
              description: "Start it again. If it is lost, weir cluster status says what to do."
              runbook: "runbooks/node-failures.md#a-node-or-its-disk-is-lost"
      - eval_time: 3m
        alertname: WeirAlert
        exp_alerts:
          - exp_labels: {severity: warning, instance: gw, rule: capacity, subject: /data, level: warning}
            exp_annotations:
              summary: "capacity /data at gw"
              description: "weir alert list says what is wrong and what to do."
              runbook: "runbooks/README.md#by-alert"
      - {eval_time: 1m, alertname: WeirQuota}
      - eval_time: 3m
        alertname: WeirQuota
        exp_alerts:
          - exp_labels: {severity: warning, instance: gw, group: main}
            exp_annotations:
              summary: "The points of group main at gw take 95% of its quota"
              description: "Replication pauses at the quota. Raise it with weir group quota, or keep fewer points with weir snapshot retention."
              runbook: "runbooks/disk-full.md#a-group-is-at-its-quota"
