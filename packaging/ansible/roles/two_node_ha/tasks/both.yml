---
- name: Stop where the other node has failed
  ansible.builtin.assert:
    that: two_node_ha_peer in ansible_play_hosts
    quiet: true
    fail_msg: "{{ two_node_ha_peer }} has failed, so this node stops here. Mend that, and run the play again."
