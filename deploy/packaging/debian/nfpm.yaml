# The Debian package. "make deb" sets the variables, and fills STAGE with the programs and share/.
name: fingerpost
version: ${VERSION}
arch: ${ARCH}
section: net
priority: optional
maintainer: The Fingerpost authors
homepage: https://github.com/fingerpost/fingerpost
license: Apache-2.0
description: |-
  AMQP 1.0 message router
  Senders write to a name. A table of routes says where that name is today,
  and the table can be changed while messages flow.
depends: [passwd, procps] # for useradd and /bin/kill
recommends: [ca-certificates]
umask: 0o022

contents:
  - {src: "${STAGE}/bin/*", dst: /usr/bin/, expand: true, file_info: {mode: 0o755}}
  - {src: "${STAGE}/share", dst: /usr/share, type: tree, expand: true}
  - {src: deploy/packaging/debian/router.yaml, dst: /etc/fingerpost/router.yaml, type: config|noreplace, file_info: {mode: 0o644}}
  - {src: deploy/packaging/debian/routes.yaml, dst: /etc/fingerpost/routes.yaml, type: config|noreplace, file_info: {mode: 0o644}}
  - {src: deploy/packaging/debian/fingerpost.service, dst: /usr/lib/systemd/system/fingerpost.service, file_info: {mode: 0o644}}

scripts:
  postinstall: deploy/packaging/debian/postinst
  preremove: deploy/packaging/debian/prerm
  postremove: deploy/packaging/debian/postrm
