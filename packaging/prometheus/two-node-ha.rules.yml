# Alerts on the metrics of two-node-ha: what they mean is in two-node-ha(8), section MONITORING.
#
# critical: the datastore is down, or is about to be. warning: it works, and a failover would not, or
# worse. info: something to know of. `action` is what to type next, as root on the node that is named.
#
# two-node-ha.rules.test.yml tests them: promtool test rules two-node-ha.rules.test.yml
groups:
  - name: two-node-ha
    rules:
      # Whether there is anything to go by.

      - alert: TwoNodeHaMetricsOld
        expr: time() - two_node_ha_observed_timestamp_seconds > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The metrics of two-node-ha on {{ $labels.instance }} are old.
          description: >-
            They were last collected {{ $value | humanizeDuration }} ago, and no other alert can be relied on
            for this node.
          action: systemctl status two-node-ha-metrics.timer two-node-ha-metrics.service

      - alert: TwoNodeHaPairSilent
        expr: >-
          max by (pair, uid) (last_over_time(two_node_ha_pair_info[7d])) unless on (pair, uid)
          (two_node_ha_pair_info and ignoring (pair, uid) (time() - two_node_ha_observed_timestamp_seconds < 300))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Neither node of the pair {{ $labels.pair }} ({{ $labels.uid }}) reports.
          description: >-
            The site may be off, or cut off, and no other alert can fire for it. This one ends by itself a week after
            the last report.
          action: two-node-ha status

      - alert: TwoNodeHaAgentSilent
        expr: two_node_ha_up{source="agent"} == 0
        # A node that boots during a takeover holds its agent back for up to 150 s.
        for: 4m
        labels:
          severity: critical
        annotations:
          summary: The agent on {{ $labels.instance }} does not answer.
          description: >-
            What runs goes on for two minutes without it. Then this node gives the voter's role up, if it has
            it; and it cannot take the role over.
          action: systemctl status two-node-ha-k8s; journalctl -u two-node-ha-k8s

      - alert: TwoNodeHaSourceSilent
        expr: two_node_ha_up{source!="agent"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: no answer from {{ $labels.source }}."
          description: >-
            DRBD's resource is not up, or Pacemaker does not run on this node. There is nothing to fail over to.
          action: two-node-ha doctor

      # The voter, and the agents.

      - alert: TwoNodeHaNoVoter
        expr: two_node_ha_pacemaker_voter_placed == 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: No node has the voter's role, as {{ $labels.instance }} sees it.
          description: >-
            The datastore of Kubernetes is down on both nodes. Pacemaker has found no node that can be the voter,
            or has failed to start it too often.
          action: crm_mon -1rf; two-node-ha status

      # The conditions of `two-node-ha status`, by their severity. A node with an older version has no such list, and no
      # two_node_ha_can_take_over; its agent's state counts instead.

      - alert: TwoNodeHaBlocked
        expr: >-
          two_node_ha_condition{severity="blocked"}
          or (two_node_ha_state{state="blocked"} == 1 unless on (instance) two_node_ha_can_take_over)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'A person has to act, as {{ $labels.instance }} sees it{{ with $labels.id }}: {{ . }}{{ end }}.'
          description: >-
            To go on could lose data, or cannot work.
            {{ with $labels.runbook }}See two-node-ha-runbook(7), "{{ . }}".{{ end }}
          action: two-node-ha status

      # After five minutes, also if the reason keeps changing. Planned work has its own alerts, after hours.
      - alert: TwoNodeHaCannotTakeOver
        expr: >-
          (two_node_ha_condition{severity="degraded"} or two_node_ha_condition{severity="unknown"})
          and on (instance) max_over_time(two_node_ha_can_take_over[5m]) == 0
          and on (instance) two_node_ha_can_take_over offset 5m == 0
          unless on (instance) two_node_ha_condition{id=~"standby|maintenance"}
        labels:
          severity: warning
        annotations:
          summary: 'The spare cannot take over, as {{ $labels.instance }} sees it: {{ $labels.id }}.'
          description: >-
            If the voter fails now, the API may stay away until a person comes.
            See two-node-ha-runbook(7), "{{ $labels.runbook }}".
          action: two-node-ha status

      - alert: TwoNodeHaWarnings
        expr: >-
          two_node_ha_condition{severity="warning"}
          or (two_node_ha_warnings > 0 unless on (instance) two_node_ha_can_take_over)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has a warning{{ with $labels.id }}: {{ . }}{{ end }}.'
          description: >-
            Something is not as it should be, although it stops nothing.
            {{ with $labels.runbook }}See two-node-ha-runbook(7), "{{ . }}".{{ end }}
          action: two-node-ha status

      - alert: TwoNodeHaNotSettled
        expr: >-
          two_node_ha_condition{severity="busy"}
          or (two_node_ha_settled == 0
          unless on (instance) (two_node_ha_state{state="blocked"} == 1 or two_node_ha_can_take_over))
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: An agent does not settle, as {{ $labels.instance }} sees it.
          description: A takeover, or the return of a node, takes longer than it should.
          action: two-node-ha status; two-node-ha plan

      - alert: TwoNodeHaTakenOver
        expr: changes(two_node_ha_epoch[15m]) > 0
        labels:
          severity: info
        annotations:
          summary: The databases have been taken over, as {{ $labels.instance }} sees it.
          description: By a failover, or by a planned move.
          action: two-node-ha timeline

      # The volume.

      - alert: TwoNodeHaWritesSuspended
        expr: two_node_ha_drbd_suspended == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: DRBD on {{ $labels.instance }} has suspended all writes.
          description: >-
            Most often it has lost its peer, and nobody has made sure that this one is off. If you have, tell
            Pacemaker by `stonith_admin --confirm PEER`.
          action: two-node-ha status; stonith_admin --verbose --history '*'

      - alert: TwoNodeHaVolumeNotWritable
        expr: two_node_ha_volume{mount=~"read-only|foreign"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has {{ if eq $labels.mount "foreign" }}something else in the place of the
            volume{{ else }}mounted the volume read-only{{ end }}.
          description: The voter cannot write there.
          action: two-node-ha status; journalctl -k

      - alert: TwoNodeHaNotReplicated
        expr: two_node_ha_drbd_connected == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The volume of {{ $labels.instance }} is not replicated.
          description: >-
            Writes now reach only one node. If that one fails, the other has older data.
          action: two-node-ha status; drbdadm status

      - alert: TwoNodeHaDiskFailed
        expr: two_node_ha_disk_failed == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The disk of {{ $labels.node }} for the {{ $labels.volume }} has failed: {{ $labels.device }}.'
          description: >-
            At most one copy of the data is left. If the failed disk had the newest data, the other copy is not served.
            See two-node-ha-runbook(7), "A disk has vanished or failed".
          action: two-node-ha status

      - alert: TwoNodeHaCopyNotCurrent
        expr: >-
          two_node_ha_drbd_up_to_date == 0
          and on (instance) two_node_ha_drbd_connected == 1
          unless on (instance) two_node_ha_drbd_resync_done_ratio
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is connected to its peer, and the copy of the volume
            {{ if eq $labels.copy "here" }}here{{ else }}there{{ end }} is not current.
          description: Nothing is copied either, and this node cannot take over, or cannot be taken over from.
          action: drbdadm status; journalctl -k

      - alert: TwoNodeHaCopiesInDoubt
        expr: two_node_ha_copies_in_doubt == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The two copies of the volume may differ, as {{ $labels.instance }} knows.
          description: >-
            A comparison has found blocks that differ, or a resync was not gone on with. The role is not moved
            onto such a copy. See two-node-ha(8), section TWO COPIES.
          action: two-node-ha verify; on the voter's node, two-node-ha verify --mend

      - alert: TwoNodeHaCopiesNotCompared
        expr: time() - two_node_ha_copies_compared_timestamp_seconds > 40 * 86400
        for: 1h
        labels:
          severity: info
        annotations:
          summary: The two copies of the volume were last compared {{ $value | humanizeDuration }} ago.
          description: >-
            {{ $labels.instance }} knows of no later comparison, and `drbd.verify` has one made every month,
            unless it is off.
          action: two-node-ha verify; systemctl status two-node-ha-verify.timer

      - alert: TwoNodeHaCertificateExpires
        expr: two_node_ha_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A certificate on {{ $labels.instance }} expires within 30 days, or has expired.
          description: >-
            Kubernetes refuses whoever shows it then. See two-node-ha-runbook(7), "A certificate expires".
          action: two-node-ha status

      # The cluster.

      - alert: TwoNodeHaNodeAway
        expr: two_node_ha_pacemaker_nodes_online < 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is alone in its cluster."
          description: There is nothing to fail over to until the other node is back.
          action: crm_mon -1rf

      - alert: TwoNodeHaStandby
        expr: two_node_ha_pacemaker_nodes_standby > 0
        for: 4h
        labels:
          severity: warning
        annotations:
          summary: A node is on standby, as {{ $labels.instance }} sees it.
          description: Somebody has put it there, perhaps for maintenance, and it takes nothing over.
          action: crm_mon -1; crm_standby -D -N NODE

      - alert: TwoNodeHaMaintenance
        expr: two_node_ha_pacemaker_maintenance == 1
        for: 4h
        labels:
          severity: warning
        annotations:
          summary: Pacemaker is in maintenance mode, as {{ $labels.instance }} sees it.
          description: It neither watches the voter nor starts it elsewhere.
          action: crm_mon -1; crm_attribute --name maintenance-mode --delete

      - alert: TwoNodeHaNoQuorum
        expr: two_node_ha_pacemaker_quorum == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no quorum."
          description: >-
            Nothing is started there, and what ran was stopped. After a start of the whole cluster both nodes are
            waited for.
          action: >-
            Switch the other node on. If that is not possible, make sure that its power is off, then, on
            {{ $labels.instance }}: two-node-ha alone

      - alert: TwoNodeHaPacemakerFailures
        expr: two_node_ha_pacemaker_failures > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Pacemaker has recorded {{ $value }} failed operation(s), as {{ $labels.instance }} sees it.
          description: After too many of them a resource is not started on that node any more.
          action: crm_mon -1rf; with the cause removed, crm_resource --cleanup

      - alert: TwoNodeHaFencingOff
        expr: two_node_ha_pacemaker_fencing_enabled == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Pacemaker does not fence, as {{ $labels.instance }} sees it.
          description: >-
            A lost node may keep writing. If `fencing.mode` is not "stonith" that was a choice: silence
            this alert.
          action: two-node-ha apply --dry-run

      - alert: TwoNodeHaFencingFailed
        expr: two_node_ha_pacemaker_last_fencing{result="failed"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The last fencing has failed, as {{ $labels.instance }} sees it.
          description: >-
            While a lost node cannot be fenced, its role is not taken over. With the cause removed,
            `stonith_admin --cleanup --history '*'` forgets it.
          action: stonith_admin --verbose --history '*'

      - alert: TwoNodeHaPodsWaiting
        expr: two_node_ha_pods_waiting > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} pod(s) of the absent node have not moved to {{ $labels.instance }}."
          description: Nothing confirms that the node is off, or the new pods cannot start.
          action: two-node-ha status

      - alert: TwoNodeHaAddressDown
        expr: two_node_ha_addresses_down > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: An address that follows the voter is on neither node, as {{ $labels.instance }} sees it.
          description: Clients outside the cluster get no answer there.
          action: crm_mon -1rf; with the cause removed, two-node-ha clear

      - alert: TwoNodeHaClaimFillingUp
        expr: >-
          (two_node_ha_claim_used_bytes{state="bound"} > 0.8 * two_node_ha_claim_size_bytes
          and predict_linear(two_node_ha_claim_used_bytes[6h], 4 * 86400) > two_node_ha_claim_size_bytes)
          or (two_node_ha_claim_used_files{state="bound"} > 0.8 * two_node_ha_claim_max_files
          and predict_linear(two_node_ha_claim_used_files[6h], 4 * 86400) > two_node_ha_claim_max_files)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The claim {{ $labels.claim }} will run out of bytes or files within four days.
          description: Both grow with its request.
          action: two-node-ha claims list

      - alert: TwoNodeHaReleasedVolumes
        expr: >-
          sum without (claim, state, volume) (two_node_ha_claim_size_bytes{state="released"})
          > two_node_ha_storage_capacity_bytes - two_node_ha_storage_claimed_bytes
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Volumes whose claims are gone hold more of the storage than is free, on {{ $labels.instance }}.
          description: They keep their room until they are deleted.
          action: two-node-ha claims list
