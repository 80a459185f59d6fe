# promtool test rules two-node-ha.rules.test.yml
#
# Each test asks for all alerts that fire, so that one too many is noticed as well.
rule_files:
  - two-node-ha.rules.yml

evaluation_interval: 1m

tests:
  - name: a healthy pair raises no alert, on the voter's node nor on the spare's
    interval: 1m
    input_series:
      - { series: 'two_node_ha_observed_timestamp_seconds{instance="haone"}', values: "0+60x300" }
      - { series: 'two_node_ha_up{instance="haone", source="agent"}', values: "1x300" }
      - { series: 'two_node_ha_up{instance="haone", source="drbd"}', values: "1x300" }
      - { series: 'two_node_ha_up{instance="haone", source="pacemaker"}', values: "1x300" }
      - { series: 'two_node_ha_state{instance="haone", state="primary-running"}', values: "1x300" }
      - { series: 'two_node_ha_state{instance="haone", state="blocked"}', values: "0x300" }
      - { series: 'two_node_ha_settled{instance="haone"}', values: "1x300" }
      - { series: 'two_node_ha_warnings{instance="haone"}', values: "0x300" }
      - { series: 'two_node_ha_epoch{instance="haone"}', values: "7x300" }
      - { series: 'two_node_ha_volume{instance="haone", mount="read-write"}', values: "1x300" }
      - { series: 'two_node_ha_volume{instance="haone", mount="read-only"}', values: "0x300" }
      - { series: 'two_node_ha_volume{instance="hatwo", mount="none"}', values: "1x300" }
      - { series: 'two_node_ha_copies_in_doubt{instance="haone"}', values: "0x300" }
      - { series: 'two_node_ha_copies_compared_timestamp_seconds{instance="haone"}', values: "0x300" }
      - { series: 'two_node_ha_drbd_connected{instance="haone"}', values: "1x300" }
      - { series: 'two_node_ha_drbd_suspended{instance="haone"}', values: "0x300" }
      - { series: 'two_node_ha_drbd_up_to_date{instance="haone", copy="here"}', values: "1x300" }
      - { series: 'two_node_ha_drbd_up_to_date{instance="haone", copy="peer"}', values: "1x300" }
      - { series: 'two_node_ha_pacemaker_nodes_online{instance="haone"}', values: "2x300" }
      - { series: 'two_node_ha_pacemaker_nodes_standby{instance="haone"}', values: "0x300" }
      - { series: 'two_node_ha_pacemaker_voter_placed{instance="haone"}', values: "1x300" }
      - { series: 'two_node_ha_pacemaker_quorum{instance="haone"}', values: "1x300" }
      - { series: 'two_node_ha_pacemaker_maintenance{instance="haone"}', values: "0x300" }
      - { series: 'two_node_ha_pacemaker_failures{instance="haone"}', values: "0x300" }
      - { series: 'two_node_ha_pacemaker_fencing_enabled{instance="haone"}', values: "1x300" }
      - { series: 'two_node_ha_pacemaker_last_fencing{instance="haone", result="success"}', values: "1x300" }
      - { series: 'two_node_ha_pacemaker_last_fencing{instance="haone", result="failed"}', values: "0x300" }
    promql_expr_test:
      - expr: count(ALERTS)
        eval_time: 5h
        exp_samples: []

  - name: a restart of the agent, a takeover and a resync are no emergency, and the takeover is told
    interval: 1m
    input_series:
      - { series: 'two_node_ha_up{instance="hatwo", source="agent"}', values: "1x10 0 0 1x60" }
      - { series: 'two_node_ha_settled{instance="hatwo"}', values: "1x10 0x8 1x60" }
      - { series: 'two_node_ha_epoch{instance="hatwo"}', values: "7x12 8x60" }
      - { series: 'two_node_ha_pacemaker_voter_placed{instance="hatwo"}', values: "1x10 0 0 1x60" }
      - { series: 'two_node_ha_drbd_connected{instance="hatwo"}', values: "1x10 0x3 1x60" }
      - { series: 'two_node_ha_drbd_up_to_date{instance="hatwo", copy="peer"}', values: "1x10 0x60" }
      - { series: 'two_node_ha_drbd_resync_done_ratio{instance="hatwo"}', values: "_x10 0+0.01x60" }
    promql_expr_test:
      - expr: count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[40m]))
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaTakenOver"}', value: 1 }

  - name: metrics that nobody collects any more are told, whatever they say
    interval: 1m
    input_series:
      - { series: 'two_node_ha_observed_timestamp_seconds{instance="haone"}', values: "0x60" }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaMetricsOld"}', value: 1 }

  - name: a voter's node whose peer has vanished without a fencing stands still, and says all of it
    interval: 1m
    input_series:
      - { series: 'two_node_ha_state{instance="haone", state="blocked"}', values: "1x60" }
      - { series: 'two_node_ha_settled{instance="haone"}', values: "0x60" }
      - { series: 'two_node_ha_warnings{instance="haone"}', values: "1x60" }
      - { series: 'two_node_ha_drbd_connected{instance="haone"}', values: "0x60" }
      - { series: 'two_node_ha_drbd_up_to_date{instance="haone", copy="peer"}', values: "0x60" }
      - { series: 'two_node_ha_drbd_suspended{instance="haone"}', values: "1x60" }
      - { series: 'two_node_ha_pacemaker_nodes_online{instance="haone"}', values: "1x60" }
      - { series: 'two_node_ha_pacemaker_last_fencing{instance="haone", result="failed"}', values: "1x60" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaBlocked"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaWarnings"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaNotReplicated"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaWritesSuspended"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaNodeAway"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaFencingFailed"}', value: 1 }

  - name: an agent, DRBD and Pacemaker that do not answer are each told, with their names
    interval: 1m
    input_series:
      - { series: 'two_node_ha_up{instance="haone", source="agent"}', values: "0x60" }
      - { series: 'two_node_ha_up{instance="haone", source="drbd"}', values: "0x60" }
      - { series: 'two_node_ha_up{instance="haone", source="pacemaker"}', values: "0x60" }
    promql_expr_test:
      - expr: count by (alertname, source) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaAgentSilent", source="agent"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaSourceSilent", source="drbd"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaSourceSilent", source="pacemaker"}', value: 1 }

  - name: a volume that is in the wrong way mounted, not current or not like its other copy is told
    interval: 1m
    input_series:
      - { series: 'two_node_ha_settled{instance="haone"}', values: "0x60" }
      - { series: 'two_node_ha_state{instance="haone", state="blocked"}', values: "0x60" }
      - { series: 'two_node_ha_volume{instance="haone", mount="read-only"}', values: "1x60" }
      - { series: 'two_node_ha_volume{instance="hatwo", mount="foreign"}', values: "1x60" }
      - { series: 'two_node_ha_drbd_connected{instance="haone"}', values: "1x60" }
      - { series: 'two_node_ha_drbd_up_to_date{instance="haone", copy="here"}', values: "1x60" }
      - { series: 'two_node_ha_drbd_up_to_date{instance="haone", copy="peer"}', values: "0x60" }
      - { series: 'two_node_ha_copies_in_doubt{instance="haone"}', values: "1x60" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaNotSettled"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaVolumeNotWritable"}', value: 2 }
          - { labels: '{alertname="TwoNodeHaCopyNotCurrent"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaCopiesInDoubt"}', value: 1 }

  - name: what somebody has switched off and forgotten is told after some hours
    interval: 1m
    input_series:
      - { series: 'two_node_ha_pacemaker_nodes_standby{instance="haone"}', values: "1x300" }
      - { series: 'two_node_ha_pacemaker_maintenance{instance="haone"}', values: "1x300" }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5h
        exp_samples:
          - { labels: '{alertname="TwoNodeHaStandby"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaMaintenance"}', value: 1 }

  - name: a cluster without a voter, quorum or fencing is told
    interval: 1m
    input_series:
      - { series: 'two_node_ha_pacemaker_voter_placed{instance="haone"}', values: "0x60" }
      - { series: 'two_node_ha_pacemaker_quorum{instance="haone"}', values: "0x60" }
      - { series: 'two_node_ha_pacemaker_failures{instance="haone"}', values: "2x60" }
      - { series: 'two_node_ha_pacemaker_fencing_enabled{instance="haone"}', values: "0x60" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaNoVoter"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaNoQuorum"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaPacemakerFailures"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaFencingOff"}', value: 1 }

  - name: a comparison that has not been made for forty days is told
    interval: 1m
    # Tests begin in 1970: 39 and 40 days before that.
    input_series:
      - { series: 'two_node_ha_copies_compared_timestamp_seconds{instance="haone"}', values: "-3369600x120" }
      - { series: 'two_node_ha_copies_compared_timestamp_seconds{instance="hatwo"}', values: "-3456000x120" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaCopiesNotCompared", instance="hatwo"}', value: 1 }

  - name: pods and addresses alert only if they take longer than a takeover
    interval: 1m
    input_series:
      - { series: 'two_node_ha_pods_waiting{instance="haone"}', values: "3x10" }
      - { series: 'two_node_ha_addresses_down{instance="haone"}', values: "1x10" }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaPodsWaiting"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaAddressDown"}', value: 1 }

  - name: a certificate alerts thirty days before it expires
    interval: 1m
    # 31 and 29 days after the test begins.
    input_series:
      - { series: 'two_node_ha_certificate_expiry_timestamp_seconds{instance="haone"}', values: "2678400x120" }
      - { series: 'two_node_ha_certificate_expiry_timestamp_seconds{instance="hatwo"}', values: "2505600x120" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaCertificateExpires", instance="hatwo"}', value: 1 }

  - name: a condition of each severity raises its alert, and the older metrics beside it raise no second one
    interval: 1m
    input_series:
      - { series: 'two_node_ha_can_take_over{instance="haone"}', values: "0x30" }
      - { series: 'two_node_ha_warnings{instance="haone"}', values: "3x30" }
      - { series: 'two_node_ha_settled{instance="haone"}', values: "0x30" }
      - { series: 'two_node_ha_condition{instance="haone", id="etcd-alarm", severity="blocked"}', values: "1x30" }
      - { series: 'two_node_ha_condition{instance="haone", id="cannot-fence", severity="degraded"}', values: "1x30" }
      - { series: 'two_node_ha_condition{instance="haone", id="spare-late", severity="unknown"}', values: "1x30" }
      - { series: 'two_node_ha_condition{instance="haone", id="backup-failed", severity="warning"}', values: "1x30" }
      - { series: 'two_node_ha_condition{instance="haone", id="busy", severity="busy"}', values: "1x30" }
    promql_expr_test:
      - expr: count by (alertname, id, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaBlocked", id="etcd-alarm", severity="critical"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaCannotTakeOver", id="cannot-fence", severity="warning"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaCannotTakeOver", id="spare-late", severity="warning"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaWarnings", id="backup-failed", severity="warning"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaNotSettled", id="busy", severity="warning"}', value: 1 }

  - name: a failed disk is told with its node and its device
    interval: 1m
    input_series:
      - { series: 'two_node_ha_disk_failed{instance="haone", node="haone", volume="storage", device="/dev/sdb"}', values: "0x30" }
      - { series: 'two_node_ha_disk_failed{instance="haone", node="hatwo", volume="storage", device="/dev/sdb"}', values: "1x30" }
    promql_expr_test:
      - expr: count by (alertname, node, device) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaDiskFailed", node="hatwo", device="/dev/sdb"}', value: 1 }

  - name: a node that is switched off for maintenance is no surprise
    interval: 1m
    input_series:
      - { series: 'two_node_ha_can_take_over{instance="haone"}', values: "0x30" }
      - { series: 'two_node_ha_condition{instance="haone", id="standby", severity="degraded"}', values: "1x30" }
      - { series: 'two_node_ha_condition{instance="haone", id="node-away", severity="degraded"}', values: "1x30" }
    promql_expr_test:
      - expr: count(ALERTS)
        eval_time: 20m
        exp_samples: []

  - name: a spare that keeps failing in other ways is told after five minutes
    interval: 1m
    input_series:
      - { series: 'two_node_ha_can_take_over{instance="haone"}', values: "1 0x10" }
      - { series: 'two_node_ha_condition{instance="haone", id="node-away", severity="degraded"}', values: "_ 1x3 stale" }
      - { series: 'two_node_ha_condition{instance="haone", id="copy-behind", severity="degraded"}', values: "_x5 1x5" }
    promql_expr_test:
      - expr: count(ALERTS)
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, id) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="TwoNodeHaCannotTakeOver", id="copy-behind"}', value: 1 }

  - name: a claim is told before it is full, and released volumes once they hold more than is free
    interval: 1m
    input_series:
      - { series: 'two_node_ha_claim_used_bytes{claim="grows", state="bound"}', values: "810+1x120" }
      - { series: 'two_node_ha_claim_size_bytes{claim="grows", state="bound"}', values: "1000x120" }
      - { series: 'two_node_ha_claim_used_bytes{claim="rests", state="bound"}', values: "900x120" }
      - { series: 'two_node_ha_claim_size_bytes{claim="rests", state="bound"}', values: "1000x120" }
      - { series: 'two_node_ha_claim_used_files{claim="files", state="bound"}', values: "810+1x120" }
      - { series: 'two_node_ha_claim_max_files{claim="files", state="bound"}', values: "1000x120" }
      - { series: 'two_node_ha_claim_size_bytes{claim="gone", state="released"}', values: "1000x120" }
      - { series: two_node_ha_storage_capacity_bytes, values: "4500x120" }
      - { series: two_node_ha_storage_claimed_bytes, values: "4000x120" }
    promql_expr_test:
      - expr: count by (alertname, claim) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="TwoNodeHaClaimFillingUp", claim="grows"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaClaimFillingUp", claim="files"}', value: 1 }
          - { labels: '{alertname="TwoNodeHaReleasedVolumes"}', value: 1 }

  - name: a pair whose nodes are both gone is silent, also beside a pair of its name that has one node left
    interval: 1m
    input_series:
      - { series: 'two_node_ha_pair_info{instance="a1", pair="ha", uid="a"}', values: "1x10 stale" }
      - { series: 'two_node_ha_observed_timestamp_seconds{instance="a1"}', values: "0+60x10 stale" }
      - { series: 'two_node_ha_pair_info{instance="b1", pair="ha", uid="b"}', values: "1x10 stale" }
      - { series: 'two_node_ha_pair_info{instance="b2", pair="ha", uid="b"}', values: "1x60" }
      - { series: 'two_node_ha_observed_timestamp_seconds{instance="b2"}', values: "0+60x60" }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="TwoNodeHaPairSilent", alertstate="firing", pair="ha", severity="critical", uid="a"}', value: 1 }
