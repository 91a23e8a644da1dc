# nFPM configuration for the deb and rpm packages. tools/package sets the variables and populates STAGE.
name: walbridge
arch: ${ARCH}
version: ${VERSION}
section: net
priority: optional
maintainer: Walbridge <maintainers@walbridge.dev>
description: |
  Lower cross-AZ replication cost for stock Apache Kafka
  Followers read new records from a zonal bucket instead of from a leader in
  another availability zone. One daemon runs beside each broker.
homepage: https://github.com/walbridge/walbridge
license: Apache-2.0
umask: 0o022
contents:
  - {src: "${STAGE}/usr", dst: /usr, type: tree, expand: true}
  - {src: "${STAGE}/etc/walbridge/walbridge.yaml", dst: /etc/walbridge/walbridge.yaml, type: config|noreplace, expand: true}
overrides: # postinstall uses systemd-sysusers and systemd-tmpfiles.
  deb:
    depends: [systemd-standalone-sysusers | systemd, systemd-standalone-tmpfiles | systemd]
  rpm:
    depends: [systemd]
rpm:
  buildhost: localhost # for reproducible builds
scripts:
  postinstall: deploy/package/postinstall
  preremove: deploy/package/preremove
