---
- name: See whether the k8s snap is installed
  ansible.builtin.stat:
    path: /snap/k8s/current
  register: two_node_ha_snap

- name: Install the k8s snap
  when: not two_node_ha_snap.stat.exists
  block:
    - name: Copy the files of the snaps
      ansible.builtin.copy:
        src: "{{ item[0] | splitext | first }}{{ item[1] }}"
        dest: "{{ two_node_ha_files }}/"
        mode: "0644"
      loop: "{{ two_node_ha_snap_files | product(['.assert', '.snap']) | list }}"

    - name: Install those files
      ansible.builtin.shell:
        cmd: snap ack {{ (stem ~ '.assert') | quote }} && snap install --classic {{ (stem ~ '.snap') | quote }}
      vars:
        stem: "{{ two_node_ha_files }}/{{ item | basename | splitext | first }}"
      loop: "{{ two_node_ha_snap_files }}"
      changed_when: true

    - name: Install the snap from the store
      ansible.builtin.command:
        argv: [snap, install, k8s, --classic, "--channel={{ two_node_ha_channel }}"]
        creates: /snap/k8s/current

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

- name: Bootstrap Kubernetes on the first node
  ansible.builtin.command:
    argv: [snap, run, k8s, bootstrap, "--name={{ two_node_ha_node.name }}", "--address={{ two_node_ha_address }}"]
  when: two_node_ha_is_first and not two_node_ha_node.is_member
  changed_when: true

- name: Go on with whole pairs
  ansible.builtin.import_tasks: both.yml

- name: Join the second node
  when: not two_node_ha_is_first and not two_node_ha_node.is_member and not ansible_check_mode
  block:
    - name: Make a token
      ansible.builtin.command:
        argv: [snap, run, k8s, get-join-token, "{{ two_node_ha_node.name }}"]
      delegate_to: "{{ two_node_ha_peer }}"
      register: two_node_ha_token
      until: two_node_ha_token is success
      retries: 12
      delay: 10
      changed_when: true
      no_log: true

    - name: Wait for k8sd
      ansible.builtin.uri:
        unix_socket: "{{ two_node_ha_k8sd_socket }}"
        url: http://control.socket/core/1.0/ready
        use_proxy: false
      register: two_node_ha_k8sd
      until: two_node_ha_k8sd is success
      retries: 60
      delay: 2

    # The request of `k8s join-cluster`. That command takes the token only as an argument, which every user can read.
    - name: Join with that token
      ansible.builtin.uri:
        unix_socket: "{{ two_node_ha_k8sd_socket }}"
        url: http://control.socket/1.0/k8sd/cluster/join
        use_proxy: false
        method: POST
        body_format: json
        body:
          name: "{{ two_node_ha_node.name }}"
          address: "{{ '[' ~ two_node_ha_address ~ ']' if ':' in two_node_ha_address else two_node_ha_address }}:6400"
          token: "{{ two_node_ha_token.stdout }}"
          timeout: 600000000000 # nanoseconds
        timeout: 1200
      register: two_node_ha_join
      changed_when: true
      no_log: true
  rescue:
    - name: Say why, without the token
      ansible.builtin.fail:
        msg: >-
          {{ ansible_failed_task.name }}: {{ why | replace(two_node_ha_token.stdout | default('TOKEN', true), 'TOKEN') }}.
          See `journalctl -b -u snap.k8s.k8sd` on both nodes, and run the play again.
      vars:
        why: >-
          {{ two_node_ha_join.json.error | default(two_node_ha_join.msg) | default(two_node_ha_k8sd.msg)
          | default(two_node_ha_token.stderr) | default(two_node_ha_token.msg) }}
