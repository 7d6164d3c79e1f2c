# Tests of the alerting rules. Run them with: promtool test rules prometheus-alerts-test.yml
rule_files: [prometheus-alerts.yml]
evaluation_interval: 1m
tests:
  - name: an isolated node is one alert, and the cluster is not down
    interval: 1m
    input_series:
      - series: 'bascule_quorum{job="bascule", instance="a"}'
        values: 0x9
      - series: 'bascule_quorum{job="bascule", instance="b"}'
        values: 1x9
      - series: 'bascule_quorum{job="bascule", instance="c"}'
        values: 1x9
      - series: 'bascule_health{job="bascule", instance="a", verdict="DOWN"}'
        values: 1x9
      - series: 'bascule_health{job="bascule", instance="b", verdict="DOWN"}'
        values: 0x9
      - series: 'bascule_problem_info{job="bascule", instance="a", code="no-quorum", severity="critical", planned="false", subject_kind="cluster", subject="web"}'
        values: 1x9
      - series: 'bascule_problem_info{job="bascule", instance="b", code="node-unreachable", severity="warning", planned="false", subject_kind="node", subject="node1"}'
        values: 1x9
      - series: 'bascule_problem_info{job="bascule", instance="c", code="node-unreachable", severity="warning", planned="false", subject_kind="node", subject="node1"}'
        values: 1x9
    alert_rule_test:
      - { alertname: BasculeClusterDown, eval_time: 5m, exp_alerts: [] }
      - { alertname: BasculeProblem, eval_time: 0m, exp_alerts: [] }
      - alertname: BasculeProblem
        eval_time: 5m
        exp_alerts:
          - exp_labels: {
              job: bascule,
              severity: warning,
              code: node-unreachable,
              subject_kind: node,
              subject: node1,
            }
            exp_annotations:
              summary: "node-unreachable: node node1"
              description: 'For the consequence and the remedy, run "bascule status" on a node of bascule.'

  - name: a cluster without quorum is down, even if a second cluster has quorum
    interval: 1m
    input_series:
      - series: 'bascule_quorum{job="bascule", instance="a"}'
        values: 1 1 0x3 1x3
      - series: 'bascule_quorum{job="bascule-mail", instance="d"}'
        values: 1x9
      - series: 'bascule_health{job="bascule", instance="a", verdict="DOWN"}'
        values: 0 0 1x3 0x3
      - series: 'bascule_health{job="bascule-mail", instance="d", verdict="DOWN"}'
        values: 0x9
      - series: 'bascule_problem_info{job="bascule", instance="a", code="no-quorum", severity="critical", planned="false", subject_kind="cluster", subject="web"}'
        values: _ _ 1x3 stale
    alert_rule_test:
      - { alertname: BasculeClusterDown, eval_time: 2m, exp_alerts: [] }
      - alertname: BasculeClusterDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: bascule, severity: critical }
            exp_annotations:
              summary: "Cluster bascule is down"
              description: 'A group that should run is not serving. Run "bascule status" on any node.'
      - { alertname: BasculeClusterDown, eval_time: 6m, exp_alerts: [] }
      - alertname: BasculeProblem
        eval_time: 3m
        exp_alerts:
          - exp_labels: {
              job: bascule,
              severity: critical,
              code: no-quorum,
              subject_kind: cluster,
              subject: web,
            }
            exp_annotations:
              summary: "no-quorum: cluster web"
              description: 'For the consequence and the remedy, run "bascule status" on a node of bascule.'
      - { alertname: BasculeProblem, eval_time: 6m, exp_alerts: [] }

  - name: a cluster is down if the nodes with quorum report that
    interval: 1m
    input_series:
      - series: 'bascule_quorum{job="bascule", instance="a"}'
        values: 0x5
      - series: 'bascule_quorum{job="bascule", instance="b"}'
        values: 1x5
      - series: 'bascule_health{job="bascule", instance="a", verdict="DOWN"}'
        values: 0x5
      - series: 'bascule_health{job="bascule", instance="b", verdict="DOWN"}'
        values: 1x5
    alert_rule_test:
      - alertname: BasculeClusterDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: bascule, severity: critical }
            exp_annotations:
              summary: "Cluster bascule is down"
              description: 'A group that should run is not serving. Run "bascule status" on any node.'

  - name: planned and harmless problems are not alarms, until the work is forgotten
    interval: 1m
    input_series:
      - series: 'bascule_quorum{job="bascule", instance="a"}'
        values: 1x250
      - series: 'bascule_problem_info{job="bascule", instance="a", code="maintenance", severity="warning", planned="true", subject_kind="cluster", subject="web"}'
        values: 1x250
      - series: 'bascule_problem_info{job="bascule", instance="a", code="file-differs", severity="info", planned="false", subject_kind="cluster", subject="web"}'
        values: 1x250
      - series: 'bascule_failover_ready{job="bascule", instance="a", group="web"}'
        values: 1 0x250
    alert_rule_test:
      - { alertname: BasculeProblem, eval_time: 3h, exp_alerts: [] }
      - { alertname: BasculeFailoverImpossible, eval_time: 3h, exp_alerts: [] }
      - { alertname: BasculePlannedWorkUnfinished, eval_time: 3h, exp_alerts: [] }
      - alertname: BasculePlannedWorkUnfinished
        eval_time: 4h5m
        exp_alerts:
          - exp_labels: {
              job: bascule,
              severity: warning,
              code: maintenance,
              subject_kind: cluster,
              subject: web,
            }
            exp_annotations:
              summary: "maintenance for 4 hours: cluster web"
              description: 'Redundancy is reduced until the work ends. Run "bascule status" on any node.'

  - name: a group that has lost its readiness is reported, unless it was stopped
    interval: 1m
    input_series:
      - series: 'bascule_failover_ready{job="bascule", instance="a", group="web"}'
        values: 1 0x70
      - series: 'bascule_failover_ready{job="bascule", instance="a", group="single"}'
        values: 0x71
      - series: 'bascule_failover_ready{job="bascule", instance="a", group="mail"}'
        values: 1 0x70
      - series: 'bascule_problem_info{job="bascule", instance="a", code="group-stopped", severity="warning", planned="true", subject_kind="group", subject="mail"}'
        values: 1x71
    alert_rule_test:
      - { alertname: BasculeFailoverImpossible, eval_time: 55m, exp_alerts: [] }
      - alertname: BasculeFailoverImpossible
        eval_time: 65m
        exp_alerts:
          - exp_labels: { job: bascule, severity: warning, group: web }
            exp_annotations:
              summary: "Group web has been unable to fail over for an hour"
              description: 'The group stops if its active node fails. Run "bascule status" on any node.'

  - name: a failover that two nodes have seen is one alert, and an agent restart is none
    interval: 1m
    input_series:
      - series: 'bascule_failovers_total{job="bascule", instance="b", group="web"}'
        values: 0x4 1x14 0x9
      - series: 'bascule_failovers_total{job="bascule", instance="c", group="web"}'
        values: 0x4 1x24
    alert_rule_test:
      - { alertname: BasculeFailover, eval_time: 4m, exp_alerts: [] }
      - alertname: BasculeFailover
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: bascule, severity: warning, group: web }
            exp_annotations:
              summary: "Group web has failed over"
              description: 'For the cause and the downtime, run "bascule events" on the active node.'
      - { alertname: BasculeFailover, eval_time: 22m, exp_alerts: [] }

  - name: the third restart of a resource is reported
    interval: 1m
    input_series:
      - series: 'bascule_info{job="bascule", instance="a", cluster="web", node="node1", version="1.0.0"}'
        values: 1x30
      - series: 'bascule_resource_restarts_total{job="bascule", instance="a", group="web", resource="process:app"}'
        values: 0x4 1x4 2x9 3x9
    alert_rule_test:
      - { alertname: BasculeResourceRestarting, eval_time: 19m, exp_alerts: [] }
      - alertname: BasculeResourceRestarting
        eval_time: 20m
        exp_alerts:
          - exp_labels: {
              job: bascule,
              severity: warning,
              instance: a,
              node: node1,
              group: web,
              resource: "process:app",
            }
            exp_annotations:
              summary: "Resource process:app keeps failing on node1"
              description: 'It was restarted at least 3 times in an hour. Run "bascule events" on node1.'

  - name: lasting loss is reported, but a short outage and a link that is down are not
    interval: 1m
    input_series:
      - series: 'bascule_info{job="bascule", instance="a", cluster="web", node="node1", version="1.0.0"}'
        values: 1x20
      - series: 'bascule_link_up{job="bascule", instance="a", peer="node2", link="0", address="l0"}'
        values: 1x20
      - series: 'bascule_link_heartbeats_received_total{job="bascule", instance="a", peer="node2", link="0", address="l0"}'
        values: 0+270x20
      - series: 'bascule_link_heartbeats_lost_total{job="bascule", instance="a", peer="node2", link="0", address="l0"}'
        values: 0+30x20
      - series: 'bascule_link_up{job="bascule", instance="a", peer="node2", link="1", address="l1"}'
        values: 1x20
      - series: 'bascule_link_heartbeats_received_total{job="bascule", instance="a", peer="node2", link="1", address="l1"}'
        values: 0+300x20
      - series: 'bascule_link_heartbeats_lost_total{job="bascule", instance="a", peer="node2", link="1", address="l1"}'
        values: 0x7 900x12
      - series: 'bascule_link_up{job="bascule", instance="a", peer="node2", link="2", address="l2"}'
        values: 0x20
      - series: 'bascule_link_heartbeats_received_total{job="bascule", instance="a", peer="node2", link="2", address="l2"}'
        values: 0x20
      - series: 'bascule_link_heartbeats_lost_total{job="bascule", instance="a", peer="node2", link="2", address="l2"}'
        values: 0+300x20
    alert_rule_test:
      - { alertname: BasculeLinkLossy, eval_time: 9m, exp_alerts: [] }
      - alertname: BasculeLinkLossy
        eval_time: 12m
        exp_alerts:
          - exp_labels: {
              job: bascule,
              severity: warning,
              instance: a,
              node: node1,
              peer: node2,
              link: "0",
              address: l0,
            }
            exp_annotations:
              summary: "Link 0 from node2 to node1 loses heartbeats"
              description: "The loss is 10%. Check the network path from l0."

  - name: a resync that stands still is reported once, from the Primary
    interval: 1m
    input_series:
      - series: 'bascule_volume_primary{job="bascule", instance="a", volume="data"}'
        values: 1x71
      - series: 'bascule_volume_resync_size_bytes{job="bascule", instance="a", volume="data", peer="node2"}'
        values: 9000x50 0x20
      - series: 'bascule_volume_resync_done_bytes{job="bascule", instance="a", volume="data", peer="node2"}'
        values: 0+100x20 2000x29 0x20
      - series: 'bascule_volume_primary{job="bascule", instance="b", volume="data"}'
        values: 0x71
      - series: 'bascule_volume_resync_size_bytes{job="bascule", instance="b", volume="data", peer="node1"}'
        values: 9000x50 0x20
      - series: 'bascule_volume_resync_done_bytes{job="bascule", instance="b", volume="data", peer="node1"}'
        values: 0+100x20 2000x29 0x20
    alert_rule_test:
      - { alertname: BasculeResyncStalled, eval_time: 25m, exp_alerts: [] }
      - alertname: BasculeResyncStalled
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: bascule, severity: warning, instance: a, volume: data, peer: node2 }
            exp_annotations:
              summary: "The resync of volume data to node2 makes no progress"
              description: 'node2 cannot take over. Run "bascule volume status data" on the active node.'
      - { alertname: BasculeResyncStalled, eval_time: 70m, exp_alerts: [] }

  - name: new I/O errors are reported
    interval: 1m
    input_series:
      - series: 'bascule_request_errors_total{job="bascule", instance="a", volume="data", kind="write"}'
        values: 2x4 3x20
    alert_rule_test:
      - { alertname: BasculeIoErrors, eval_time: 4m, exp_alerts: [] }
      - alertname: BasculeIoErrors
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: bascule, severity: warning, volume: data }
            exp_annotations:
              summary: "I/O requests on volume data have failed"
              description: 'Clients have received errors. Run "bascule events" on the active node.'
      - { alertname: BasculeIoErrors, eval_time: 20m, exp_alerts: [] }

  - name: an unfinished upgrade is reported after a day
    interval: 4m
    input_series:
      - series: 'bascule_info{job="bascule", instance="a", cluster="web", node="node1", version="1.0.0"}'
        values: 1x400
      - series: 'bascule_info{job="bascule", instance="b", cluster="web", node="node2", version="1.1.0"}'
        values: 1x400
    alert_rule_test:
      - { alertname: BasculeVersionsDiffer, eval_time: 23h, exp_alerts: [] }
      - alertname: BasculeVersionsDiffer
        eval_time: 24h5m
        exp_alerts:
          - exp_labels: { job: bascule, severity: warning }
            exp_annotations:
              summary: "The nodes of bascule have run different versions for a day"
              description: "Finish the upgrade. The metric bascule_info shows the version of each node."

  - name: a failing scrape is reported only if the node is online, or if all scrapes fail
    interval: 1m
    input_series:
      - series: 'up{job="bascule", instance="a"}'
        values: 1x19 0x9
      - series: 'up{job="bascule", instance="b"}'
        values: 0x29
      - series: 'up{job="other", instance="x"}'
        values: 0x29
      - series: 'bascule_node_online{job="bascule", instance="a", node="node1"}'
        values: 1x19 stale
      - series: 'bascule_node_online{job="bascule", instance="a", node="node2"}'
        values: 0x9 1x9 stale
    alert_rule_test:
      - { alertname: BasculeScrapeFailing, eval_time: 9m, exp_alerts: [] }
      - alertname: BasculeScrapeFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: { job: bascule, severity: warning, instance: b }
            exp_annotations:
              summary: "Prometheus cannot scrape b"
              description: "Check the firewall, and the allow list in the [status] table of the configuration file."
      - { alertname: BasculeClusterUnreachable, eval_time: 16m, exp_alerts: [] }
      - { alertname: BasculeScrapeFailing, eval_time: 28m, exp_alerts: [] }
      - alertname: BasculeClusterUnreachable
        eval_time: 22m
        exp_alerts:
          - exp_labels: { job: bascule, severity: critical }
            exp_annotations:
              summary: "Prometheus cannot scrape any node of bascule"
              description: "The cluster may be down, and no other alert about it can fire."
