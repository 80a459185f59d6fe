# Makes two fresh machines a highly available Kubernetes cluster:
#
#   ansible-playbook -i inventory ansible.yml
#
# The inventory has a line for each [[node]], such as "haone ansible_host=192.0.2.1". Beside this file lie
# two-node-ha.asc, the key of your apt repository, and two-node-ha.toml, with `datastore` in its table [k8s].
# What the fence devices need is yours to install. A second run changes nothing, unless two-node-ha.toml has changed.
- name: Set up two-node-ha
  hosts: all
  become: true
  any_errors_fatal: true
  gather_facts: false
  vars:
    repository: https://apt.example.org/two-node-ha
    channel: 1.34-classic/stable
    first: "{{ ansible_play_hosts_all[0] }}"
    second: "{{ ansible_play_hosts_all[1] }}"
    begins: "{{ inventory_hostname == second and not state.stat.islnk | default(false) }}"
    member: /var/snap/k8s/common/var/lib/k8sd/state/database/info.yaml
  tasks:
    - name: Trust the repository
      ansible.builtin.copy:
        src: two-node-ha.asc
        dest: /etc/apt/keyrings/
        mode: "0644"

    - name: Add the repository
      ansible.builtin.copy:
        dest: /etc/apt/sources.list.d/two-node-ha.sources
        mode: "0644"
        content: |
          Types: deb
          URIs: {{ repository }}
          Suites: stable
          Components: main
          Signed-By: /etc/apt/keyrings/two-node-ha.asc

    - name: Install two-node-ha
      ansible.builtin.apt:
        name: two-node-ha
        update_cache: true

    - name: Install the k8s snap
      ansible.builtin.command:
        cmd: snap install k8s --classic --channel={{ channel }}
        creates: /snap/k8s/current

    - name: See whether the node is set up
      ansible.builtin.stat:
        path: /var/snap/k8s/common/var/lib/k8sd/state
      register: state

    - name: Form the cluster
      when: begins
      block:
        - name: Bootstrap Kubernetes on the first node
          delegate_to: "{{ first }}"
          ansible.builtin.command:
            cmd: snap run k8s bootstrap --name={{ first }} --address={{ hostvars[first].ansible_host }}
            creates: "{{ member }}"

        - name: See whether the second node has joined
          ansible.builtin.stat:
            path: "{{ member }}"
          register: joined

        - name: Make a token
          when: not joined.stat.exists
          delegate_to: "{{ first }}"
          ansible.builtin.command: snap run k8s get-join-token {{ second }}
          register: token
          no_log: true

        - name: Join the second node
          when: not joined.stat.exists
          ansible.builtin.command: >-
            snap run k8s join-cluster {{ token.stdout }} --name={{ second }} --address={{ hostvars[second].ansible_host }}
          no_log: true

    # Not before: it keeps the snap's services off until the node is set up.
    - name: Write the configuration
      ansible.builtin.copy:
        src: two-node-ha.toml
        dest: /etc/two-node-ha.toml
        mode: "0600"
        validate: two-node-ha check %s

    - name: Make it highly available
      when: begins
      block:
        - name: Make a key for one login on the first node
          ansible.builtin.shell: |
            rm -f /run/init-key
            ssh-keygen -q -t ed25519 -N '' -C two-node-ha-init -f /run/init-key && cat /run/init-key.pub
          register: login

        - name: Admit that key there
          delegate_to: "{{ first }}"
          ansible.builtin.shell: |
            install -d -m 0700 /root/.ssh
            echo {{ login.stdout | quote }} >>/root/.ssh/authorized_keys
            cat /etc/ssh/ssh_host_ed25519_key.pub
          register: host_key

        - name: Trust the first node's host key
          ansible.builtin.lineinfile:
            path: /etc/ssh/ssh_known_hosts
            line: "{{ hostvars[first].ansible_host }} {{ host_key.stdout }}"
            create: true
            mode: "0644"

        - name: Set both nodes up
          ansible.builtin.command: ssh-agent sh -c 'ssh-add -q /run/init-key && two-node-ha init --yes'
      always:
        - name: End the login
          delegate_to: "{{ first }}"
          ansible.builtin.lineinfile:
            path: /root/.ssh/authorized_keys
            search_string: two-node-ha-init
            state: absent

    - name: Apply changes of the configuration, on one node after the other
      throttle: 1
      ansible.builtin.command: two-node-ha apply --yes
      register: applied
      changed_when: "'nothing to do' not in applied.stdout"
