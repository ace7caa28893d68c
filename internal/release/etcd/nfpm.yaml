# The packages of doozer-etcd. They are separate from those of the nodes, because the program is large,
# and can also run on the machines of etcd's clients.
name: doozer-etcd
arch: ${ARCH}
version: ${VERSION}
release: "1"
changelog: bin/doc/changelog.yaml
section: net
maintainer: The Doozer maintainers <maintainers@users.noreply.github.com>
description: |
  etcd's API in front of a Doozer cluster
  Programs that use etcd, version 3, can use a Doozer cluster through this
  program. A node runs it with doozerd -etcd, or it runs as a service of its
  own. It also copies the keys of an etcd.
homepage: https://github.com/ha/doozer
license: MIT
rpm:
  buildhost: localhost # instead of the name of the machine that builds the package
scripts:
  postinstall: internal/release/etcd/install.sh
  preremove: internal/release/etcd/stop.sh
  postremove: internal/release/etcd/remove.sh
contents:
  - {src: "bin/linux/${ARCH}/doozer-etcd", expand: true, dst: /usr/bin/doozer-etcd, file_info: {mode: 0755}}
  - {src: internal/release/etcd/doozer-etcd.service, dst: /usr/lib/systemd/system/doozer-etcd.service, file_info: &file {mode: 0644}}
  - {src: internal/release/systemd/sysusers.conf, dst: /usr/lib/sysusers.d/doozer-etcd.conf, file_info: *file}
  - {src: internal/release/etcd/settings, dst: /etc/doozer/etcd, type: config|noreplace, file_info: {mode: 0600}}
  - {src: bin/doc/doozer-etcd.1.gz, dst: /usr/share/man/man1/doozer-etcd.1.gz, file_info: *file}
  - {src: bin/completion/doozer-etcd.bash, dst: /usr/share/bash-completion/completions/doozer-etcd, file_info: *file}
  - {src: bin/completion/doozer-etcd.zsh, dst: /usr/share/zsh/vendor-completions/_doozer-etcd, packager: deb, file_info: *file}
  - {src: bin/completion/doozer-etcd.zsh, dst: /usr/share/zsh/site-functions/_doozer-etcd, packager: rpm, file_info: *file}
  - {src: bin/completion/doozer-etcd.fish, dst: /usr/share/fish/vendor_completions.d/doozer-etcd.fish, file_info: *file}
  - {src: bin/doc/CHANGELOG.md.gz, dst: /usr/share/doc/doozer-etcd/changelog.gz, file_info: *file}
  - {src: LICENSE, dst: /usr/share/doc/doozer-etcd/copyright, file_info: *file}
  # rpm removes only directories that a package owns. Several packages may own the same one.
  - {dst: /etc/doozer, type: dir, packager: rpm}
  - {dst: /usr/share/bash-completion, type: dir, packager: rpm}
  - {dst: /usr/share/bash-completion/completions, type: dir, packager: rpm}
  - {dst: /usr/share/doc/doozer-etcd, type: dir, packager: rpm}
  - {dst: /usr/share/fish, type: dir, packager: rpm}
  - {dst: /usr/share/fish/vendor_completions.d, type: dir, packager: rpm}
  - {dst: /usr/share/zsh, type: dir, packager: rpm}
  - {dst: /usr/share/zsh/site-functions, type: dir, packager: rpm}
