---
# Sorted, because the order of the nodes in the configuration must not depend on the inventory's.
two_node_ha_members: >-
  {{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('two_node_ha_node', 'defined')
  | selectattr('two_node_ha_node.pair', 'eq', two_node_ha_pair) | map(attribute='inventory_hostname') | sort }}
two_node_ha_peer: "{{ two_node_ha_members | difference([inventory_hostname]) | first }}"
two_node_ha_nodes: "{{ two_node_ha_members | map('extract', hostvars, 'two_node_ha_node') | list }}"
# The node that has or gets Kubernetes first. The commands for both nodes are typed there.
two_node_ha_is_first: >-
  {{ two_node_ha_node == (two_node_ha_nodes | selectattr('is_member') | list + two_node_ha_nodes) | first }}
two_node_ha_is_set_up: "{{ two_node_ha_nodes | rejectattr('is_set_up') | list | length == 0 }}"
two_node_ha_witness_address: >-
  {{ hostvars[two_node_ha_witness].two_node_ha_address | default(hostvars[two_node_ha_witness].ansible_host) }}
two_node_ha_header: "# Written by the Ansible role two_node_ha."
two_node_ha_files: /var/cache/two-node-ha-ansible
two_node_ha_key: /run/two-node-ha-ansible/key
two_node_ha_k8sd_socket: /var/snap/k8s/common/var/lib/k8sd/state/control.socket
