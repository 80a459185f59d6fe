<!--
  Written by `two-node-ha render pacemaker` from /etc/two-node-ha.toml. To be applied on one node,
  while the cluster runs, by
    two-node-ha render pacemaker | cibadmin -M -c -o configuration -p
-->
<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="true"/>
      <nvpair id="cib-bootstrap-options-no-quorum-policy" name="no-quorum-policy" value="stop"/>
      <nvpair id="cib-bootstrap-options-start-failure-is-fatal" name="start-failure-is-fatal" value="false"/>
      <nvpair id="cib-bootstrap-options-load-threshold" name="load-threshold" value="1000%"/>
      <nvpair id="cib-bootstrap-options-node-action-limit" name="node-action-limit" value="8"/>
    </cluster_property_set>
  </crm_config>
  <resources>
    <clone id="drbd_master_slave">
      <meta_attributes id="drbd_master_slave-meta_attributes">
        <nvpair id="drbd_master_slave-meta_attributes-promotable" name="promotable" value="true"/>
        <nvpair id="drbd_master_slave-meta_attributes-promoted-max" name="promoted-max" value="1"/>
        <nvpair id="drbd_master_slave-meta_attributes-promoted-node-max" name="promoted-node-max" value="1"/>
        <nvpair id="drbd_master_slave-meta_attributes-clone-max" name="clone-max" value="2"/>
        <nvpair id="drbd_master_slave-meta_attributes-clone-node-max" name="clone-node-max" value="1"/>
        <nvpair id="drbd_master_slave-meta_attributes-notify" name="notify" value="true"/>
        <nvpair id="drbd_master_slave-meta_attributes-interleave" name="interleave" value="true"/>
      </meta_attributes>
      <primitive id="drbd_res" class="ocf" provider="linbit" type="drbd">
        <instance_attributes id="drbd_res-instance_attributes">
          <nvpair id="drbd_res-instance_attributes-drbd_resource" name="drbd_resource" value="r0"/>
        </instance_attributes>
        <meta_attributes id="drbd_res-meta_attributes">
          <nvpair id="drbd_res-meta_attributes-migration-threshold" name="migration-threshold" value="3"/>
          <nvpair id="drbd_res-meta_attributes-failure-timeout" name="failure-timeout" value="120s"/>
        </meta_attributes>
        <operations>
          <op id="drbd_res-start-0s" name="start" interval="0s" timeout="240s"/>
          <op id="drbd_res-promote-0s" name="promote" interval="0s" timeout="90s"/>
          <op id="drbd_res-demote-0s" name="demote" interval="0s" timeout="90s"/>
          <op id="drbd_res-stop-0s" name="stop" interval="0s" timeout="100s" on-fail="fence"/>
          <op id="drbd_res-notify-0s" name="notify" interval="0s" timeout="90s"/>
          <op id="drbd_res-monitor-29s" name="monitor" interval="29s" timeout="120s" role="Promoted"/>
          <op id="drbd_res-monitor-31s" name="monitor" interval="31s" timeout="120s" role="Unpromoted"/>
        </operations>
      </primitive>
    </clone>
    <primitive id="fs_res" class="ocf" provider="heartbeat" type="Filesystem">
      <instance_attributes id="fs_res-instance_attributes">
        <nvpair id="fs_res-instance_attributes-device" name="device" value="/dev/drbd0"/>
        <nvpair id="fs_res-instance_attributes-directory" name="directory" value="/mnt/drbd0"/>
        <nvpair id="fs_res-instance_attributes-fstype" name="fstype" value="ext4"/>
        <nvpair id="fs_res-instance_attributes-options" name="options" value="nosuid,nodev,noexec,errors=remount-ro"/>
        <nvpair id="fs_res-instance_attributes-term_signals" name="term_signals" value="KILL"/>
      </instance_attributes>
      <meta_attributes id="fs_res-meta_attributes">
        <nvpair id="fs_res-meta_attributes-migration-threshold" name="migration-threshold" value="3"/>
        <nvpair id="fs_res-meta_attributes-failure-timeout" name="failure-timeout" value="600s"/>
      </meta_attributes>
      <operations>
        <op id="fs_res-start-0s" name="start" interval="0s" timeout="120s"/>
        <op id="fs_res-stop-0s" name="stop" interval="0s" timeout="120s" on-fail="fence"/>
        <op id="fs_res-monitor-20s" name="monitor" interval="20s" timeout="120s"/>
      </operations>
    </primitive>
    <primitive id="ha_k8s_failover_service" class="ocf" provider="two-node-ha" type="voter">
      <meta_attributes id="ha_k8s_failover_service-meta_attributes">
        <nvpair id="ha_k8s_failover_service-meta_attributes-migration-threshold" name="migration-threshold" value="3"/>
        <nvpair id="ha_k8s_failover_service-meta_attributes-failure-timeout" name="failure-timeout" value="600s"/>
        <nvpair id="ha_k8s_failover_service-meta_attributes-resource-stickiness" name="resource-stickiness" value="100"/>
        <nvpair id="ha_k8s_failover_service-meta_attributes-moves-when-unfit" name="moves-when-unfit" value="true"/>
      </meta_attributes>
      <operations>
        <op id="ha_k8s_failover_service-start-0s" name="start" interval="0s" timeout="480s"/>
        <op id="ha_k8s_failover_service-stop-0s" name="stop" interval="0s" timeout="90s" on-fail="fence"/>
        <op id="ha_k8s_failover_service-monitor-15s" name="monitor" interval="15s" timeout="120s"/>
      </operations>
    </primitive>
    <primitive id="fence_haone" class="stonith" type="fence_ipmilan">
      <instance_attributes id="fence_haone-instance_attributes">
        <nvpair id="fence_haone-instance_attributes-ip" name="ip" value="198.51.100.1"/>
        <nvpair id="fence_haone-instance_attributes-lanplus" name="lanplus" value="1"/>
        <nvpair id="fence_haone-instance_attributes-password" name="password" value="change me"/>
        <nvpair id="fence_haone-instance_attributes-username" name="username" value="admin"/>
        <nvpair id="fence_haone-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="haone"/>
        <nvpair id="fence_haone-instance_attributes-pcmk_delay_base" name="pcmk_delay_base" value="haone:5s"/>
      </instance_attributes>
      <meta_attributes id="fence_haone-meta_attributes">
        <nvpair id="fence_haone-meta_attributes-migration-threshold" name="migration-threshold" value="3"/>
        <nvpair id="fence_haone-meta_attributes-failure-timeout" name="failure-timeout" value="600s"/>
      </meta_attributes>
      <operations>
        <op id="fence_haone-start-0s" name="start" interval="0s" timeout="60s"/>
        <op id="fence_haone-monitor-60s" name="monitor" interval="60s" timeout="60s"/>
      </operations>
    </primitive>
    <primitive id="fence_hatwo" class="stonith" type="fence_ipmilan">
      <instance_attributes id="fence_hatwo-instance_attributes">
        <nvpair id="fence_hatwo-instance_attributes-ip" name="ip" value="198.51.100.2"/>
        <nvpair id="fence_hatwo-instance_attributes-lanplus" name="lanplus" value="1"/>
        <nvpair id="fence_hatwo-instance_attributes-password" name="password" value="change me"/>
        <nvpair id="fence_hatwo-instance_attributes-username" name="username" value="admin"/>
        <nvpair id="fence_hatwo-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="hatwo"/>
      </instance_attributes>
      <meta_attributes id="fence_hatwo-meta_attributes">
        <nvpair id="fence_hatwo-meta_attributes-migration-threshold" name="migration-threshold" value="3"/>
        <nvpair id="fence_hatwo-meta_attributes-failure-timeout" name="failure-timeout" value="600s"/>
      </meta_attributes>
      <operations>
        <op id="fence_hatwo-start-0s" name="start" interval="0s" timeout="60s"/>
        <op id="fence_hatwo-monitor-60s" name="monitor" interval="60s" timeout="60s"/>
      </operations>
    </primitive>
  </resources>
  <constraints>
    <rsc_colocation id="fs_drbd_colo" score="INFINITY" rsc="fs_res" with-rsc="drbd_master_slave" with-rsc-role="Promoted"/>
    <rsc_colocation id="fs_failover_colo" score="INFINITY" rsc="ha_k8s_failover_service" with-rsc="fs_res"/>
    <rsc_order id="fs_after_drbd" kind="Mandatory" first="drbd_master_slave" first-action="promote" then="fs_res" then-action="start"/>
    <rsc_order id="failover_after_fs" kind="Mandatory" first="fs_res" first-action="start" then="ha_k8s_failover_service" then-action="start"/>
    <rsc_location id="fence_haone_elsewhere" rsc="fence_haone" node="haone" score="-INFINITY"/>
    <rsc_location id="fence_hatwo_elsewhere" rsc="fence_hatwo" node="hatwo" score="-INFINITY"/>
  </constraints>
</configuration>
