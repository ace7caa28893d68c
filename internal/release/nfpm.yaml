# The packages for Debian and Red Hat; "make packages" builds them. They start and restart nothing:
# a node that starts without settings would begin a cluster of its own, and the nodes of a cluster
# have to restart one by one.
name: doozer
arch: ${ARCH}
version: ${VERSION}
release: "1"
changelog: bin/doc/changelog.yaml
section: net
maintainer: The Doozer maintainers <maintainers@users.noreply.github.com>
description: |
  distributed key-value store for configuration, locks and discovery
  Doozer keeps configuration, names, locks and elections on a cluster of a few
  nodes. This package has the node (doozerd), the shell command (doozer) and the
  backup (doozer-backup).
homepage: https://github.com/ha/doozer
license: MIT
suggests: [doozer-etcd]
rpm:
  buildhost: localhost # instead of the name of the machine that builds the package
scripts:
  postinstall: internal/release/install.sh
  preremove: internal/release/stop.sh
  postremove: internal/release/remove.sh
contents:
  - {src: "bin/linux/${ARCH}/doozer", expand: true, dst: /usr/bin/doozer, file_info: &program {mode: 0755}}
  - {src: "bin/linux/${ARCH}/doozerd", expand: true, dst: /usr/bin/doozerd, file_info: *program}
  - {src: "bin/linux/${ARCH}/doozer-backup", expand: true, dst: /usr/bin/doozer-backup, file_info: *program}
  - {src: internal/release/systemd/doozerd.service, dst: /usr/lib/systemd/system/doozerd.service, file_info: &file {mode: 0644}}
  - {src: internal/release/systemd/doozer-backup.service, dst: /usr/lib/systemd/system/doozer-backup.service, file_info: *file}
  - {src: internal/release/systemd/doozer-journal.service, dst: /usr/lib/systemd/system/doozer-journal.service, file_info: *file}
  - {src: internal/release/systemd/sysusers.conf, dst: /usr/lib/sysusers.d/doozer.conf, file_info: *file}
  - {src: internal/release/systemd/tmpfiles.conf, dst: /usr/lib/tmpfiles.d/doozer.conf, file_info: *file}
  # install.sh copies the settings of a new node to /etc/doozer. An upgrade must not replace those of a node that runs.
  - {src: internal/release/etc/doozerd.conf, dst: /usr/share/doozer/doozerd.conf, file_info: *file}
  - {dst: /etc/doozer/doozerd.conf, type: ghost, file_info: *file}
  - {src: internal/release/etc/backup, dst: /etc/doozer/backup, type: config|noreplace, file_info: *file}
  - {src: internal/release/etc/journal, dst: /etc/doozer/journal, type: config|noreplace, file_info: *file}
  - {src: internal/release/etc/secrets, dst: /etc/doozer/secrets, type: config|noreplace, file_info: {mode: 0600}}
  - {src: internal/release/etc/needrestart.conf, dst: /etc/needrestart/conf.d/doozer.conf, type: config|noreplace, file_info: *file}
  - {src: bin/doc/doozer.1.gz, dst: /usr/share/man/man1/doozer.1.gz, file_info: *file}
  - {src: bin/doc/doozer-backup.1.gz, dst: /usr/share/man/man1/doozer-backup.1.gz, file_info: *file}
  - {src: bin/doc/doozerd.8.gz, dst: /usr/share/man/man8/doozerd.8.gz, file_info: *file}
  - {src: bin/completion/doozer.bash, dst: /usr/share/bash-completion/completions/doozer, file_info: *file}
  - {src: bin/completion/doozer.zsh, dst: /usr/share/zsh/vendor-completions/_doozer, packager: deb, file_info: *file}
  - {src: bin/completion/doozer.zsh, dst: /usr/share/zsh/site-functions/_doozer, packager: rpm, file_info: *file}
  - {src: bin/completion/doozer.fish, dst: /usr/share/fish/vendor_completions.d/doozer.fish, file_info: *file}
  - {src: internal/release/completion/doozerd.bash, dst: /usr/share/bash-completion/completions/doozerd, file_info: *file}
  - {src: internal/release/completion/doozerd.zsh, dst: /usr/share/zsh/vendor-completions/_doozerd, packager: deb, file_info: *file}
  - {src: internal/release/completion/doozerd.zsh, dst: /usr/share/zsh/site-functions/_doozerd, packager: rpm, file_info: *file}
  - {src: internal/release/completion/doozerd.fish, dst: /usr/share/fish/vendor_completions.d/doozerd.fish, file_info: *file}
  - {src: bin/doc/CHANGELOG.md.gz, dst: /usr/share/doc/doozer/changelog.gz, file_info: *file}
  # Small systems leave /usr/share/doc out, so the files for other programs are elsewhere.
  - {src: doc/prometheus/alerts.yml, dst: /usr/share/doozer/alerts.yml, file_info: *file}
  - {src: doc/grafana/doozer.json, dst: /usr/share/doozer/doozer.json, file_info: *file}
  # The manual, in the folders of the repository, so that the links between its pages work.
  - {src: CHANGELOG.md, dst: /usr/share/doc/doozer/CHANGELOG.md, file_info: *file}
  - {src: README.md, dst: /usr/share/doc/doozer/README.md, file_info: *file}
  - {src: doc/*.md, dst: /usr/share/doc/doozer/doc/, file_info: *file}
  - {src: doc/commands/*.md, dst: /usr/share/doc/doozer/doc/commands/, file_info: *file}
  - {src: doc/dev/*.md, dst: /usr/share/doc/doozer/doc/dev/, file_info: *file}
  - {src: doc/examples/README.md, dst: /usr/share/doc/doozer/doc/examples/README.md, file_info: *file}
  - {src: doc/images/*, dst: /usr/share/doc/doozer/doc/images/, file_info: *file}
  - {src: doc/prometheus/metrics.txt, dst: /usr/share/doc/doozer/doc/prometheus/metrics.txt, file_info: *file}
  - {src: ../../../../doozer/alerts.yml, dst: /usr/share/doc/doozer/doc/prometheus/alerts.yml, type: symlink}
  - {src: ../../../../doozer/doozer.json, dst: /usr/share/doc/doozer/doc/grafana/doozer.json, type: symlink}
  - {src: client/README.md, dst: /usr/share/doc/doozer/client/README.md, file_info: *file}
  - {src: client/python/README.md, dst: /usr/share/doc/doozer/client/python/README.md, file_info: *file}
  - {src: client/typescript/README.md, dst: /usr/share/doc/doozer/client/typescript/README.md, file_info: *file}
  - {src: LICENSE, dst: /usr/share/doc/doozer/copyright, file_info: *file}
  # rpm removes only directories that a package owns. Several packages may own the same one.
  - {dst: /etc/doozer, type: dir, packager: rpm}
  - {dst: /etc/needrestart, type: dir, packager: rpm}
  - {dst: /etc/needrestart/conf.d, type: dir, packager: rpm}
  - {dst: /usr/share/bash-completion, type: dir, packager: rpm}
  - {dst: /usr/share/bash-completion/completions, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/client, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/client/python, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/client/typescript, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/doc, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/doc/commands, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/doc/dev, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/doc/examples, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/doc/grafana, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/doc/images, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer/doc/prometheus, type: dir, packager: rpm}
  - {dst: /usr/share/doozer, type: dir, packager: rpm}
  - {dst: /usr/share/fish, type: dir, packager: rpm}
  - {dst: /usr/share/fish/vendor_completions.d, type: dir, packager: rpm}
  - {dst: /usr/share/zsh, type: dir, packager: rpm}
  - {dst: /usr/share/zsh/site-functions, type: dir, packager: rpm}
