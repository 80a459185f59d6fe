#cloud-config
# Makes two fresh machines a highly available Kubernetes cluster at their first boot. Both get this file, and their host
# names and addresses from your meta-data. Put in what stands in capitals, your repository, and your configuration.
# `ssh-keygen -t ed25519 -N '' -C two-node-ha-init -f key` makes the key; it is valid until the set-up has succeeded.
# `cloud-init status --wait` tells how that has ended. After a failure, run /root/two-node-ha-init again on haone.
apt:
  sources:
    two-node-ha:
      source: deb [signed-by=$KEY_FILE] https://apt.example.org/two-node-ha stable main
      key: |
        THE LINES OF two-node-ha.asc
# The kernel of Ubuntu's cloud images has no DRBD. This package brings it, also for each later kernel.
packages: [two-node-ha, linux-image-generic]
package_reboot_if_required: true
snap:
  commands:
    - snap install k8s --classic --channel=1.34-classic/stable

write_files:
  # Not yet in /etc: from there it keeps the snap's services off until the node is set up.
  - path: /root/two-node-ha.toml
    permissions: "0600"
    content: |
      [[node]]
      name = "haone"
      address = "192.0.2.1"

      [[node]]
      name = "hatwo"
      address = "192.0.2.2"

      [volume]
      backing_file = "/opt/drbd0-backstore"

      [[fencing.device]]
      node = "haone"
      agent = "fence_ipmilan"
      params = { ip = "198.51.100.1", lanplus = "1", username = "ha", password = "PASSWORD" }
      delay = "5s"

      [[fencing.device]]
      node = "hatwo"
      agent = "fence_ipmilan"
      params = { ip = "198.51.100.2", lanplus = "1", username = "ha", password = "PASSWORD" }

  - path: /root/init-key
    permissions: "0600"
    content: |
      THE LINES OF key

  - path: /root/two-node-ha-init
    permissions: "0700"
    content: |
      #!/bin/sh -e
      one=192.0.2.1 two=192.0.2.2
      state=/var/snap/k8s/common/var/lib/k8sd/state
      member=$state/database/info.yaml
      if [ "$(hostname)" = hatwo ]; then
          # Last of all, so that haone gets in only when everything is installed here.
          install -d -m 0700 /root/.ssh
          ssh-keygen -y -f /root/init-key >>/root/.ssh/authorized_keys
          exec rm /root/init-key /root/two-node-ha.toml
      fi
      [ -n "$SSH_AGENT_PID" ] || exec ssh-agent "$0"
      ssh-add -q /root/init-key
      [ -e $member ] || snap run k8s bootstrap --name=haone --address=$one
      timeout 1h sh -c "until ssh -o BatchMode=yes -o StrictHostKeyChecking=accept-new $two true; do sleep 5; done"
      if ! ssh $two test -e $member; then
          k8sd="ssh $two curl --silent --show-error --fail-with-body --unix-socket $state/control.socket"
          $k8sd --retry 60 --retry-delay 2 --retry-all-errors http://control.socket/core/1.0/ready
          token=$(snap run k8s get-join-token hatwo)
          # The request of `k8s join-cluster`, which would show the token to every user as its argument.
          printf '{"name": "hatwo", "address": "%s:6400", "token": "%s", "timeout": 600000000000}' $two "$token" |
              $k8sd --data @- http://control.socket/1.0/k8sd/cluster/join
      fi
      [ -e /etc/two-node-ha.toml ] || mv /root/two-node-ha.toml /etc/
      two-node-ha init --yes
      ssh $two sed -i /two-node-ha-init/d /root/.ssh/authorized_keys
      rm /root/init-key

runcmd:
  - /root/two-node-ha-init
