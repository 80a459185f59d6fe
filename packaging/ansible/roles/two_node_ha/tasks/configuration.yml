---
# Never replaced: the repository would stay encrypted with the first one.
- name: Write the password of the repository
  ansible.builtin.copy:
    content: "{{ two_node_ha_backup_password }}\n"
    dest: /etc/two-node-ha.restic
    mode: "0600"
    force: false
  when: two_node_ha_backup_password | length > 0
  no_log: true

- name: Write /etc/two-node-ha.toml
  ansible.builtin.copy:
    content: "{{ two_node_ha_header }}\n{{ lookup('ansible.builtin.template', two_node_ha_template) }}"
    dest: /etc/two-node-ha.toml
    mode: "0600"
    validate: two-node-ha check %s
  # It may have the passwords of fence devices.
  diff: false
