---
# The two hosts with the same value are a pair. It becomes cluster.name, which a witness needs to be unique.
two_node_ha_pair: ha
# This node's address, and its end of a direct cable. Its name is its host name.
two_node_ha_address: "{{ ansible_host }}"
two_node_ha_cable_address: ""
# The witness's name in the inventory. Without one, put fence devices into two_node_ha_tables.
two_node_ha_witness: ""

# The sizes of the two backing files. Both can grow. An empty storage size leaves the storage out.
two_node_ha_volume_size: 4GiB
two_node_ha_storage_size: 2GiB
# The keys of [backup], such as {time: "02:30", repository: "sftp:backup@nas.example.org:/srv/k8s"}.
two_node_ha_backup: {}
# The password of that repository. Keep it in Ansible's vault: no backup can be read without it.
two_node_ha_backup_password: ""
# Further tables, as TOML.
two_node_ha_tables: ""
# Or a template of your own for the whole file. It has to name the datastore in [k8s].
two_node_ha_template: two-node-ha.toml.j2
# Whether a configuration that this role has not written may be replaced.
two_node_ha_overwrite: false
# Whether this run may have one node log in to the other one and to the witness, with a key that it deletes afterwards.
# The first set-up always does. Later only a new storage, another disk, or a change of the witness needs it.
two_node_ha_login: false

# The package as a file on this machine. Another file upgrades the pair.
two_node_ha_deb: ""
# Or an apt repository, the file of its key on this machine, and a version. Without a version, nothing is upgraded.
two_node_ha_repository: ""
two_node_ha_repository_key: two-node-ha.asc
two_node_ha_version: ""

# The k8s snap for a machine that lacks it. The role never refreshes it: `two-node-ha refresh` does.
two_node_ha_channel: 1.34-classic/stable
# Or the files of `snap download` on this machine, each with its .assert beside it: snapd, the base, and then k8s.
two_node_ha_snap_files: []
