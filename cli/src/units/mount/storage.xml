<?xml version="1.0"?>
<resource-agent name="storage" version="@VERSION@">
  <version>1.1</version>
  <longdesc lang="en">
Mounts the storage for the claims of applications. Stop ends their pods, kills the containers that are left, and
unmounts it. The pods get all of the stop's time-out but three minutes. See two-node-ha-storage(7).
  </longdesc>
  <shortdesc lang="en">the storage of two-node-ha</shortdesc>
  <parameters>
    <parameter name="device" required="1">
      <longdesc lang="en">The DRBD device, such as /dev/drbd1.</longdesc>
      <shortdesc lang="en">device</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="directory" required="1">
      <longdesc lang="en">The mount point, which is made immutable.</longdesc>
      <shortdesc lang="en">mount point</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="120s"/>
    <action name="stop" timeout="180s"/>
    <action name="monitor" timeout="120s" interval="20s" depth="0"/>
    <action name="validate-all" timeout="5s"/>
    <action name="meta-data" timeout="5s"/>
  </actions>
</resource-agent>
