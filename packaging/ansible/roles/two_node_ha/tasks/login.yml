---
- name: Prepare the witness
  delegate_to: "{{ two_node_ha_witness }}"
  throttle: 1
  when: two_node_ha_witness | length > 0
  block:
    - name: Update apt's lists on a new witness
      ansible.builtin.command:  # noqa: command-instead-of-module
        cmd: apt-get update
        creates: /usr/bin/corosync-qnetd
      failed_when: false

    - name: Install the witness's package
      ansible.builtin.apt:
        name: corosync-qnetd

- name: Log in with a key for this run
  vars:
    targets: >-
      {{ [{'alias': 'two-node-ha-peer', 'host': two_node_ha_peer, 'address': hostvars[two_node_ha_peer].two_node_ha_node.address}]
      + ([{'alias': 'two-node-ha-witness', 'host': two_node_ha_witness, 'address': two_node_ha_witness_address}]
      if two_node_ha_witness else []) }}
    remark: " two-node-ha-ansible-{{ two_node_ha_pair }}$"
  block:
    - name: Make the key
      ansible.builtin.shell:
        cmd: |
          set -e
          rm -rf {{ two_node_ha_key | dirname }}
          mkdir -m 0700 {{ two_node_ha_key | dirname }}
          ssh-keygen -q -t ed25519 -N '' -C {{ ('two-node-ha-ansible-' ~ two_node_ha_pair) | quote }} -f {{ two_node_ha_key }}
          cat {{ two_node_ha_key }}.pub
      register: two_node_ha_public_key
      changed_when: true

    # It expires, in case this run is killed.
    - name: Admit the key
      ansible.builtin.shell:
        cmd: |
          set -e
          mkdir -p -m 0700 /root/.ssh
          umask 077
          printf '\nrestrict,expiry-time="%s" %s\n' "$(date -d '2 days' +%Y%m%d)" {{ two_node_ha_public_key.stdout | quote }} \
              >>/root/.ssh/authorized_keys
          cat /etc/ssh/ssh_host_*_key.pub
      delegate_to: "{{ item.host }}"
      loop: "{{ targets }}"
      register: two_node_ha_host_keys
      changed_when: true

    - name: Pin the host keys
      ansible.builtin.copy:
        dest: "{{ two_node_ha_key }}.hosts"
        mode: "0600"
        content: |
          {% for result in two_node_ha_host_keys.results %}
          {% for key in result.stdout_lines %}
          {{ result.item.alias }} {{ key }}
          {% endfor %}
          {% endfor %}

    - name: Tell ssh about the key
      ansible.builtin.copy:
        dest: /etc/ssh/ssh_config.d/two-node-ha-ansible.conf
        mode: "0644"
        content: |
          {% for target in targets %}
          Host {{ target.alias }}
              HostName {{ target.address }}
              HostKeyAlias {{ target.alias }}
              User root
              IdentityFile {{ two_node_ha_key }}
              UserKnownHostsFile {{ two_node_ha_key }}.hosts
          {% endfor %}

    # Without SUDO_USER and SUDO_UID, the command does not try that user's own keys first.
    - name: Set both nodes up, or change both
      ansible.builtin.command: >-
        env -u SUDO_USER -u SUDO_UID two-node-ha {{ 'apply' if two_node_ha_is_set_up else 'init' }} --yes
        --ssh two-node-ha-peer {{ '--witness-ssh two-node-ha-witness' if two_node_ha_witness else '' }}
      register: two_node_ha_with_login
      failed_when: two_node_ha_with_login.rc not in [0, 3]
      changed_when: true
  always:
    - name: Withdraw the key
      ansible.builtin.lineinfile:
        path: /root/.ssh/authorized_keys
        regexp: "{{ remark }}"
        state: absent
      delegate_to: "{{ item.host }}"
      loop: "{{ targets }}"
      throttle: 1

    - name: Delete the key
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop:
        - "{{ two_node_ha_key | dirname }}"
        - /etc/ssh/ssh_config.d/two-node-ha-ansible.conf
