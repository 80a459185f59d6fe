---
# ansible-playbook -i inventory.yml site.yml
- name: Set up, change or upgrade the pairs
  hosts: nodes
  become: true
  gather_facts: false
  roles:
    - two_node_ha
