// Package release contains the files to distribute Doozer: packages for Debian and Red Hat, systemd
// units, container images, and the scripts and texts of releases. "make pack", "make image" and
// "make release" build them.
package release
