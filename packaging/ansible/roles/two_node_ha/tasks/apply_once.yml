---
- name: Type two-node-ha apply
  block:
    - name: Apply the configuration on this node
      ansible.builtin.command: two-node-ha apply --json {{ '--dry-run' if ansible_check_mode else '--yes' }}
      check_mode: false
      register: two_node_ha_applied
      failed_when: two_node_ha_applied.rc not in ([0] if two_node_ha_is_last else [0, 3])
      changed_when: two_node_ha_applied.rc in [0, 3] and (two_node_ha_applied.stdout | from_json).changed

    - name: Remember the result
      ansible.builtin.set_fact:
        two_node_ha_result: "{{ two_node_ha_applied.stdout | from_json }}"
  rescue:
    - name: Say what is left
      ansible.builtin.fail:
        msg: |
          {{ two_node_ha_applied.stderr }}
          If that names a login by ssh, run the play once with -e two_node_ha_login=true.
