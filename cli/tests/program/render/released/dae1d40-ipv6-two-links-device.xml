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
    <clone id="c_drbd">
      <meta_attributes id="c_drbd-meta_attributes">
        <nvpair id="c_drbd-meta_attributes-promotable" name="promotable" value="true"/>
        <nvpair id="c_drbd-meta_attributes-promoted-max" name="promoted-max" value="1"/>
        <nvpair id="c_drbd-meta_attributes-promoted-node-max" name="promoted-node-max" value="1"/>
        <nvpair id="c_drbd-meta_attributes-clone-max" name="clone-max" value="2"/>
        <nvpair id="c_drbd-meta_attributes-clone-node-max" name="clone-node-max" value="1"/>
        <nvpair id="c_drbd-meta_attributes-notify" name="notify" value="true"/>
        <nvpair id="c_drbd-meta_attributes-interleave" name="interleave" value="true"/>
      </meta_attributes>
      <primitive id="p_drbd" class="ocf" provider="linbit" type="drbd">
        <instance_attributes id="p_drbd-instance_attributes">
          <nvpair id="p_drbd-instance_attributes-drbd_resource" name="drbd_resource" value="k8s-data"/>
        </instance_attributes>
        <meta_attributes id="p_drbd-meta_attributes">
          <nvpair id="p_drbd-meta_attributes-migration-threshold" name="migration-threshold" value="2"/>
          <nvpair id="p_drbd-meta_attributes-failure-timeout" name="failure-timeout" value="0s"/>
        </meta_attributes>
        <operations>
          <op id="p_drbd-start-0s" name="start" interval="0s" timeout="240s"/>
          <op id="p_drbd-promote-0s" name="promote" interval="0s" timeout="120s"/>
          <op id="p_drbd-demote-0s" name="demote" interval="0s" timeout="90s"/>
          <op id="p_drbd-stop-0s" name="stop" interval="0s" timeout="100s" on-fail="fence"/>
          <op id="p_drbd-notify-0s" name="notify" interval="0s" timeout="90s"/>
          <op id="p_drbd-monitor-11s" name="monitor" interval="11s" timeout="120s" role="Promoted"/>
          <op id="p_drbd-monitor-13s" name="monitor" interval="13s" timeout="120s" role="Unpromoted"/>
        </operations>
      </primitive>
    </clone>
    <primitive id="p_fs" class="ocf" provider="heartbeat" type="Filesystem">
      <instance_attributes id="p_fs-instance_attributes">
        <nvpair id="p_fs-instance_attributes-device" name="device" value="/dev/drbd7"/>
        <nvpair id="p_fs-instance_attributes-directory" name="directory" value="/srv/k8s data"/>
        <nvpair id="p_fs-instance_attributes-fstype" name="fstype" value="xfs"/>
        <nvpair id="p_fs-instance_attributes-options" name="options" value="noatime,logbsize=256k"/>
        <nvpair id="p_fs-instance_attributes-force_unmount" name="force_unmount" value="false"/>
        <nvpair id="p_fs-instance_attributes-fast_stop" name="fast_stop" value="no"/>
      </instance_attributes>
      <meta_attributes id="p_fs-meta_attributes">
        <nvpair id="p_fs-meta_attributes-migration-threshold" name="migration-threshold" value="2"/>
        <nvpair id="p_fs-meta_attributes-failure-timeout" name="failure-timeout" value="0s"/>
      </meta_attributes>
      <operations>
        <op id="p_fs-start-0s" name="start" interval="0s" timeout="120s"/>
        <op id="p_fs-stop-0s" name="stop" interval="0s" timeout="120s" on-fail="fence"/>
        <op id="p_fs-monitor-20s" name="monitor" interval="20s" timeout="120s"/>
      </operations>
    </primitive>
    <primitive id="p_failover" class="ocf" provider="two-node-ha" type="voter">
      <meta_attributes id="p_failover-meta_attributes">
        <nvpair id="p_failover-meta_attributes-migration-threshold" name="migration-threshold" value="2"/>
        <nvpair id="p_failover-meta_attributes-failure-timeout" name="failure-timeout" value="0s"/>
        <nvpair id="p_failover-meta_attributes-resource-stickiness" name="resource-stickiness" value="100"/>
      </meta_attributes>
      <operations>
        <op id="p_failover-start-0s" name="start" interval="0s" timeout="420s"/>
        <op id="p_failover-stop-0s" name="stop" interval="0s" timeout="100s" on-fail="fence"/>
        <op id="p_failover-monitor-15s" name="monitor" interval="15s" timeout="120s"/>
      </operations>
    </primitive>
    <primitive id="ipmi-one" class="stonith" type="fence_ipmilan">
      <instance_attributes id="ipmi-one-instance_attributes">
        <nvpair id="ipmi-one-instance_attributes-ip" name="ip" value="fd00:9::1"/>
        <nvpair id="ipmi-one-instance_attributes-lanplus" name="lanplus" value="true"/>
        <nvpair id="ipmi-one-instance_attributes-password" name="password" value="a b&amp;&lt;c&gt;&quot;d'e\$f=g|;#`%"/>
        <nvpair id="ipmi-one-instance_attributes-username" name="username" value="admin"/>
        <nvpair id="ipmi-one-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="haone"/>
        <nvpair id="ipmi-one-instance_attributes-pcmk_delay_base" name="pcmk_delay_base" value="haone:2500ms"/>
      </instance_attributes>
      <meta_attributes id="ipmi-one-meta_attributes">
        <nvpair id="ipmi-one-meta_attributes-migration-threshold" name="migration-threshold" value="2"/>
        <nvpair id="ipmi-one-meta_attributes-failure-timeout" name="failure-timeout" value="0s"/>
      </meta_attributes>
      <operations>
        <op id="ipmi-one-start-0s" name="start" interval="0s" timeout="60s"/>
        <op id="ipmi-one-monitor-60s" name="monitor" interval="60s" timeout="60s"/>
      </operations>
    </primitive>
    <primitive id="fence_hatwo" class="stonith" type="fence_apc_snmp">
      <instance_attributes id="fence_hatwo-instance_attributes">
        <nvpair id="fence_hatwo-instance_attributes-ip" name="ip" value="fd00:9::9"/>
        <nvpair id="fence_hatwo-instance_attributes-pcmk_host_map" name="pcmk_host_map" value="hatwo:2"/>
        <nvpair id="fence_hatwo-instance_attributes-port" name="port" value="2"/>
        <nvpair id="fence_hatwo-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="hatwo"/>
      </instance_attributes>
      <meta_attributes id="fence_hatwo-meta_attributes">
        <nvpair id="fence_hatwo-meta_attributes-migration-threshold" name="migration-threshold" value="2"/>
        <nvpair id="fence_hatwo-meta_attributes-failure-timeout" name="failure-timeout" value="0s"/>
      </meta_attributes>
      <operations>
        <op id="fence_hatwo-start-0s" name="start" interval="0s" timeout="60s"/>
        <op id="fence_hatwo-monitor-60s" name="monitor" interval="60s" timeout="60s"/>
      </operations>
    </primitive>
  </resources>
  <constraints>
    <rsc_colocation id="fs_drbd_colo" score="INFINITY" rsc="p_fs" with-rsc="c_drbd" with-rsc-role="Promoted"/>
    <rsc_colocation id="fs_failover_colo" score="INFINITY" rsc="p_failover" with-rsc="p_fs"/>
    <rsc_order id="fs_after_drbd" kind="Mandatory" first="c_drbd" first-action="promote" then="p_fs" then-action="start"/>
    <rsc_order id="failover_after_fs" kind="Mandatory" first="p_fs" first-action="start" then="p_failover" then-action="start"/>
    <rsc_location id="ipmi-one_elsewhere" rsc="ipmi-one" node="haone" score="-INFINITY"/>
    <rsc_location id="fence_hatwo_elsewhere" rsc="fence_hatwo" node="hatwo" score="-INFINITY"/>
  </constraints>
</configuration>
