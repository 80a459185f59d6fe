<?xml version="1.0"?>
<resource-agent name="volume" version="@VERSION@">
  <version>1.1</version>
  <longdesc lang="en">
Mounts the volume with the databases. Stop unmounts it, and kills what still uses it. See ocf_two-node-ha_voter(7).
  </longdesc>
  <shortdesc lang="en">the volume of two-node-ha</shortdesc>
  <parameters>
    <parameter name="device" required="1">
      <longdesc lang="en">The DRBD device, such as /dev/drbd0.</longdesc>
      <shortdesc lang="en">device</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="directory" required="1">
      <longdesc lang="en">The mount point.</longdesc>
      <shortdesc lang="en">mount point</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="fstype" required="1">
      <longdesc lang="en">The type of the file system: ext4 or xfs.</longdesc>
      <shortdesc lang="en">file system</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="options">
      <longdesc lang="en">The options of mount(8), separated by commas.</longdesc>
      <shortdesc lang="en">mount options</shortdesc>
      <content type="string"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="120s"/>
    <action name="stop" timeout="120s"/>
    <action name="monitor" timeout="120s" interval="20s" depth="0"/>
    <action name="validate-all" timeout="5s"/>
    <action name="meta-data" timeout="5s"/>
  </actions>
</resource-agent>
