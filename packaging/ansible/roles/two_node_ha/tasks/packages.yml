---
- name: Add the apt repository
  ansible.builtin.copy:
    dest: /etc/apt/sources.list.d/two-node-ha.sources
    mode: "0644"
    content: |
      Types: deb
      URIs: {{ two_node_ha_repository }}
      Suites: stable
      Components: main
      Signed-By:
      {% for line in lookup('ansible.builtin.file', two_node_ha_repository_key).splitlines() %}
       {{ line or '.' }}
      {% endfor %}
  when: two_node_ha_repository | length > 0
  register: two_node_ha_source

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ two_node_ha_deb }}"
    dest: "{{ two_node_ha_files }}/"
    mode: "0644"
  when: two_node_ha_deb | length > 0
  register: two_node_ha_copy

# A site without a mirror goes on with the lists that it has.
- name: Update apt's lists
  ansible.builtin.command: apt-get update  # noqa: command-instead-of-module
  when: not two_node_ha_node.is_set_up or two_node_ha_repository | length > 0
  changed_when: false
  failed_when: false

- name: Install the packages
  when: not (ansible_check_mode and (two_node_ha_copy is changed or two_node_ha_source is changed))
  block:
    - name: Install what the witness, the storage and the backups need
      ansible.builtin.apt:
        name: >-
          {{ ['xfsprogs', 'rsync'] + (['corosync-qdevice', 'sbd'] if two_node_ha_witness else [])
          + (['restic'] if 'repository' in two_node_ha_backup else []) }}

    - name: Install two-node-ha from its file
      ansible.builtin.apt:
        deb: "{{ two_node_ha_files }}/{{ two_node_ha_deb | basename }}"
      when: two_node_ha_deb | length > 0
      register: two_node_ha_from_file

    - name: Install two-node-ha from its repository
      ansible.builtin.apt:
        name: "{{ ['two-node-ha', two_node_ha_version] | select | join('=') }}"
      when: two_node_ha_deb | length == 0
      register: two_node_ha_from_repository

    - name: See that the new agent reaches the other one
      ansible.builtin.command: two-node-ha peer check
      when: two_node_ha_is_set_up and (two_node_ha_from_file.changed or two_node_ha_from_repository.changed)
      register: two_node_ha_channel_check
      until: two_node_ha_channel_check is success
      retries: 12
      delay: 5
      changed_when: false
