---
- name: Look at both nodes
  ansible.builtin.import_tasks: look.yml

- name: Install the packages on the spare, or on a node that is not set up
  ansible.builtin.import_tasks: packages.yml
  when: not two_node_ha_node.is_voter

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

- name: Install the packages on the voter
  ansible.builtin.import_tasks: packages.yml
  when: two_node_ha_node.is_voter

- name: Form the Kubernetes cluster
  ansible.builtin.include_tasks: kubernetes.yml
  when: not two_node_ha_is_set_up

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

# Not earlier: the configuration keeps the snap's services off until the node is set up.
- name: Write the configuration
  ansible.builtin.import_tasks: configuration.yml

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

- name: Do what needs a login
  ansible.builtin.include_tasks: login.yml
  when: two_node_ha_is_first and not ansible_check_mode and (two_node_ha_login | bool or not two_node_ha_is_set_up)

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

- name: Apply the configuration
  ansible.builtin.import_tasks: apply.yml
  when: two_node_ha_is_set_up or not ansible_check_mode
