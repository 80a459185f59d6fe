---
# Two sites and one witness. roles/two_node_ha/defaults/main.yml explains each variable.
all:
  hosts:
    witness: {ansible_host: 192.0.2.9}
nodes:
  vars:
    two_node_ha_deb: two-node-ha.deb
    two_node_ha_witness: witness
  children:
    north:
      vars: {two_node_ha_pair: north}
      hosts:
        north1: {ansible_host: 192.0.2.1}
        north2: {ansible_host: 192.0.2.2}
    south:
      vars: {two_node_ha_pair: south, two_node_ha_storage_size: 20GiB}
      hosts:
        south1: {ansible_host: 198.51.100.1, two_node_ha_cable_address: 203.0.113.1}
        south2: {ansible_host: 198.51.100.2, two_node_ha_cable_address: 203.0.113.2}
