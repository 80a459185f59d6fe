---
- name: Read the node's state
  ansible.builtin.shell:
    cmd: |
      state=/var/snap/k8s/common/var/lib/k8sd/state
      uname -n
      systemctl --quiet is-active two-node-ha-k8s-failover && echo voter
      [ -L $state ] && echo set-up member || { [ -e $state/database/info.yaml ] && echo member; }
      [ -e /etc/two-node-ha.toml ] && ! grep -qxF {{ two_node_ha_header | quote }} /etc/two-node-ha.toml && echo by-hand
      true
  register: two_node_ha_state
  changed_when: false
  check_mode: false

- name: Describe the node to its peer
  ansible.builtin.set_fact:
    two_node_ha_node:
      pair: "{{ two_node_ha_pair }}"
      name: "{{ two_node_ha_state.stdout_lines[0] }}"
      address: "{{ two_node_ha_address }}"
      cable_address: "{{ two_node_ha_cable_address }}"
      is_voter: "{{ 'voter' in two_node_ha_state.stdout_lines[1:] }}"
      is_member: "{{ two_node_ha_state.stdout_lines[1:] | select('search', 'member') | list | length > 0 }}"
      is_set_up: "{{ 'set-up member' in two_node_ha_state.stdout_lines }}"

- name: Refuse what would harm a pair
  ansible.builtin.assert:
    that: item.holds
    quiet: true
    fail_msg: "Nothing was changed: {{ item.otherwise }}"
  loop_control:
    label: "{{ item.holds }}"
  loop:
    - holds: "{{ two_node_ha_members | length == 2 }}"
      otherwise: >-
        the pair {{ two_node_ha_pair }} needs two hosts that answer, and this play has {{ two_node_ha_members | join(', ') }}.
        Give both nodes of a pair the same two_node_ha_pair, and let --limit include both.
    - holds: "{{ two_node_ha_node.is_member or two_node_ha_nodes | selectattr('is_set_up') | list | length == 0 }}"
      otherwise: >-
        this is a new machine in a pair that is set up. Install the package and the snap here, type
        `two-node-ha replace {{ two_node_ha_node.name }}` on the other node, and run the play again.
    - holds: "{{ two_node_ha_overwrite | bool or 'by-hand' not in two_node_ha_state.stdout_lines[1:] }}"
      otherwise: >-
        this role has not written /etc/two-node-ha.toml. Name that file as two_node_ha_template, or put its values into the
        variables, and pass -e two_node_ha_overwrite=true once.
    - holds: "{{ two_node_ha_deb | length > 0 or two_node_ha_repository | length > 0 }}"
      otherwise: set two_node_ha_deb to the file of the package, or two_node_ha_repository to its apt repository.

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml
