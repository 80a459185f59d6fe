---
# One node after the other, since a command locks the pair. The second one has Corosync and DRBD read the new files on both.
- name: Apply on the first node
  ansible.builtin.import_tasks: apply_once.yml
  vars: {two_node_ha_is_last: false}
  when: two_node_ha_is_first

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

- name: Apply on the second node
  ansible.builtin.import_tasks: apply_once.yml
  vars: {two_node_ha_is_last: "{{ not ansible_check_mode }}"}
  when: not two_node_ha_is_first

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

- name: Apply what has waited for the second node
  ansible.builtin.import_tasks: apply_once.yml
  vars: {two_node_ha_is_last: true}
  when: two_node_ha_is_first and two_node_ha_result.pending and not ansible_check_mode

- name: Create the repository of the backups
  when: two_node_ha_is_first and 'repository' in two_node_ha_backup
  block:
    - name: See whether the repository is there
      ansible.builtin.command: two-node-ha backup --restic cat config
      register: two_node_ha_repository_state
      changed_when: false
      failed_when: false

    # restic never overwrites a repository. Another pair may just have made a shared one.
    - name: Initialise the repository
      ansible.builtin.shell:
        cmd: two-node-ha backup --restic cat config >/dev/null 2>&1 || two-node-ha backup --restic init
      when: not ansible_check_mode and two_node_ha_repository_state.rc != 0
      throttle: 1
      changed_when: true

- name: Wait until the spare can take over
  ansible.builtin.command: two-node-ha status
  when: >-
    two_node_ha_is_first and not ansible_check_mode and (not two_node_ha_is_set_up
    or two_node_ha_members | map('extract', hostvars, 'two_node_ha_result') | selectattr('changed') | list | length > 0)
  register: two_node_ha_status
  until: two_node_ha_status is success
  retries: 60
  delay: 10
  changed_when: false
