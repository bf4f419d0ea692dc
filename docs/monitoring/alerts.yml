# Rules for Prometheus. `promtool check rules alerts.yml`, `promtool test rules alerts_test.yml`.
# Each runbook is a page of the manual, which every daemon serves under /manual/.
groups:
  - name: weir
    rules:
      - alert: WeirDown
        expr: up{job="weir"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Weir at {{ $labels.instance }} is unreachable"
          description: "Check its log and its machine; hosts may have lost their volumes."
          runbook: "runbooks/README.md"
      - alert: WeirLag
        expr: >-
          (weir_lag_seconds > on (instance, group) weir_lag_objective_seconds or (weir_lag_seconds > 300 unless on (instance, group) weir_lag_objective_seconds))
          unless on (instance) (weir_info{role="provider"} or weir_replication{state="off"} == 1)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} at {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: "weir group lag {{ $labels.group }} shows what slows it down."
          runbook: "guide/troubleshooting.md#lag-grows"
      - alert: WeirProviderUnreachable
        expr: weir_provider_reachable == 0 and on (instance) weir_replication{state="on"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no provider node: new writes have no second copy"
          description: "Check the provider nodes and the link. Replication resumes automatically when they are back."
          runbook: "runbooks/outage.md"
      - alert: WeirGatewaySilent
        expr: max by (gateway, group, id) (weir_point_age_seconds and weir_gateway_silent == 1)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "Gateway {{ $labels.gateway }} is unreachable; the newest point of group {{ $labels.group }} is {{ $value | humanizeDuration }} old"
          description: "Check the gateway and the link. If its site is lost, run on a provider node: weir failover {{ $labels.gateway }}/{{ $labels.group }}"
          runbook: "runbooks/site-lost.md"
      - alert: WeirNotHealthy
        expr: weir_health{state=~"degraded|failed"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Weir at {{ $labels.instance }} is {{ $labels.state }}"
          description: "weir status says why, and what to do."
          runbook: "runbooks/README.md#by-symptom"
      - alert: WeirLogFillsUp
        expr: weir_log_used_bytes / weir_log_budget_bytes > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The write log of group {{ $labels.group }} at {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "When it is full, epochs are moved to the base and points become coarser. Bring the provider back, or give it more with --log-budget."
          runbook: "guide/troubleshooting.md#lag-grows"
      - alert: WeirReplicationStandsStill
        expr: weir_replication{state=~"blocked|fenced|stopped"} == 1
        labels: {severity: critical}
        annotations:
          summary: "Replication of group {{ $labels.group }} at {{ $labels.instance }} is {{ $labels.state }}"
          description: "weir group show lists what can be decided."
          runbook: "guide/troubleshooting.md#a-group-that-is-read-only"
      - alert: WeirDiskFull
        expr: weir_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "There is no space for new writes to group {{ $labels.group }} at {{ $labels.instance }}"
          description: "Free space on the file system of the data directory. Writes resume automatically."
          runbook: "runbooks/disk-full.md#the-gateways-disk-is-full"
      - alert: WeirDiskNotClean
        expr: weir_disk_clean == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.place }} of volume {{ $labels.volume }} has not been clean for 15 minutes"
          description: "weir disk list says why."
          runbook: "runbooks/disk-full.md#a-standby-disk-cannot-be-written"
      - alert: WeirNodeDown
        expr: max by (node) (weir_node_reachable) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Provider node {{ $labels.node }} is unreachable"
          description: "Start it again. If it is lost, weir cluster status says what to do."
          runbook: "runbooks/node-failures.md#a-node-or-its-disk-is-lost"
      - alert: WeirQuota
        expr: weir_group_held_bytes / weir_group_quota_bytes > 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The points of group {{ $labels.group }} at {{ $labels.instance }} take {{ $value | humanizePercentage }} of its quota"
          description: "Replication pauses at the quota. Raise it with weir group quota, or keep fewer points with weir snapshot retention."
          runbook: "runbooks/disk-full.md#a-group-is-at-its-quota"
      - alert: WeirNoTakeover
        expr: weir_pair_takeover_possible == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The pair of {{ $labels.instance }} could not take over from a failed gateway"
          description: "weir pair status says why."
          runbook: "runbooks/pair.md"
      - alert: WeirAlert
        expr: weir_alert_firing == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.rule }} {{ $labels.subject }} at {{ $labels.instance }}"
          description: "weir alert list says what is wrong and what to do."
          runbook: "runbooks/README.md#by-alert"
