# `make docs` builds the manual with this. packaging/manual gathers the pages in docs_dir first.
site_name: two-node-ha
docs_dir: target/manual-source
site_dir: target/manual
use_directory_urls: false
theme:
  name: material
  # The fonts would come from another server.
  font: false
  features: [navigation.sections, search.highlight]
extra_css: [docs/manual.css]
nav:
  - Overview: README.md
  - Contents: docs/README.md
  - Start here:
      - docs/tutorial.md
      - docs/concepts.md
      - docs/faq.md
      - docs/planning.md
      - docs/limits.md
      - docs/releases.md
      - docs/try-it.md
      - SECURITY.md
  - Guides:
      - docs/guides/everyday.md
      - docs/guides/node-down.md
      - docs/guides/switchover.md
      - docs/guides/updates.md
      - docs/guides/persistent-volumes.md
      - docs/guides/virtual-ip.md
      - docs/guides/backup.md
      - docs/guides/encryption.md
      - docs/guides/monitoring.md
      - docs/guides/ansible.md
      - docs/guides/offline.md
      - docs/guides/three-nodes.md
      - docs/from-the-guide.md
  - Reference:
      - docs/man/two-node-ha.8.md
      - docs/man/two-node-ha.toml.5.md
      - docs/man/two-node-ha-runbook.7.md
      - docs/man/two-node-ha-witness.7.md
      - docs/man/two-node-ha-storage.7.md
      - docs/man/two-node-ha-backup.7.md
      - docs/man/two-node-ha-microk8s.7.md
      - docs/man/two-node-ha-copies.8.md
      - docs/man/two-node-ha-raft.8.md
      - docs/man/two-node-ha-hook.8.md
      - docs/man/two-node-ha-generator.8.md
      - docs/man/ocf_two-node-ha_voter.7.md
      - CHANGELOG.md
  - Measurements and tests:
      - docs/takeover.md
      - docs/measurements.md
      - docs/campaign.md
      - docs/etcd-on-the-snap.md
  - For contributors:
      - ARCHITECTURE.md
      - CONTRIBUTING.md
      - docs/internals.md
      - docs/lab.md
      - tests/lab/guest/standins/README.md
