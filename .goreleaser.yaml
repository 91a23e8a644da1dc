# GoReleaser configuration. Run it with `make package`: tools/package sets the variables and fills STAGE.
version: 2
project_name: walbridge
snapshot: {version_template: "{{ .Env.VERSION }}"}
release: {disable: true} # The release workflow uploads the files, together with the images.

# One build for each target, because only `skip` can depend on a variable.
builds:
  - &build
    id: amd64
    targets: [linux_amd64]
    skip: '{{ not (contains .Env.TARGETS "amd64") }}'
    main: ./cmd/walbridge
    flags: [-trimpath, -buildvcs=false]
    ldflags: ["-s -w -buildid= -X main.version={{ .Version }}"]
    mod_timestamp: "{{ .Env.SOURCE_DATE_EPOCH }}"
  - {<<: *build, id: arm64, targets: [linux_arm64], skip: '{{ not (contains .Env.TARGETS "arm64") }}'}
  - {<<: *build, id: macos, targets: [darwin_arm64], skip: '{{ not (contains .Env.TARGETS "macos") }}'}

archives:
  - wrap_in_directory: true
    builds_info: &root {owner: root, group: root}
    files:
      - {src: "{{ .Env.STAGE }}/doc", dst: ., info: *root}
      - {src: "{{ .Env.STAGE }}/man", dst: man, info: *root}
      - {src: "{{ .Env.STAGE }}/completions", dst: completions, info: *root}
      - {src: "{{ .Env.STAGE }}/walbridge-agent.jar", strip_parent: true, info: *root}

nfpms:
  - formats: [deb, rpm]
    # The conventional name of a prerelease contains "~", which GitHub would replace.
    file_name_template: "walbridge_{{ .Version }}_{{ .Arch }}"
    section: net
    priority: optional
    maintainer: Walbridge <maintainers@walbridge.dev>
    description: |
      Lower cross-AZ replication cost for stock Apache Kafka
      Followers read new records from a zonal bucket instead of from a leader in
      another availability zone. One daemon runs beside each broker.
    homepage: https://github.com/walbridge/walbridge
    license: Apache-2.0
    contents:
      - {src: "{{ .Env.STAGE }}/walbridge-agent.jar", dst: /usr/share/walbridge/walbridge-agent.jar}
      - {src: "{{ .Env.STAGE }}/doc/deploy/walbridge.yaml", dst: /usr/share/walbridge/walbridge.yaml}
      - {src: "{{ .Env.STAGE }}/doc/deploy/systemd/kafka-restore.conf", dst: /usr/share/walbridge/kafka-restore.conf}
      - {src: "{{ .Env.STAGE }}/doc/deploy/systemd/*.{service,socket}", dst: /usr/lib/systemd/system}
      - {src: "{{ .Env.STAGE }}/doc/deploy/systemd/walbridge.sysusers", dst: /usr/lib/sysusers.d/walbridge.conf}
      - {src: "{{ .Env.STAGE }}/doc/deploy/systemd/walbridge.tmpfiles", dst: /usr/lib/tmpfiles.d/walbridge.conf}
      - {src: "{{ .Env.STAGE }}/doc", dst: /usr/share/doc/walbridge, type: tree}
      - {src: "{{ .Env.STAGE }}/man", dst: /usr/share/man/man1}
      - {src: "{{ .Env.STAGE }}/completions/walbridge.bash", dst: /usr/share/bash-completion/completions/walbridge}
      - {src: "{{ .Env.STAGE }}/completions/walbridge.fish", dst: /usr/share/fish/vendor_completions.d/walbridge.fish}
      - {src: "{{ .Env.STAGE }}/completions/walbridge.zsh", dst: /usr/share/zsh/vendor-completions/_walbridge, packager: deb}
      - {src: "{{ .Env.STAGE }}/completions/walbridge.zsh", dst: /usr/share/zsh/site-functions/_walbridge, packager: rpm}
    scripts:
      postinstall: deploy/package/postinstall
      preremove: deploy/package/preremove
      postremove: deploy/package/postremove
    overrides: # postinstall uses systemd-sysusers and systemd-tmpfiles.
      deb: {dependencies: [systemd-standalone-sysusers | systemd, systemd-standalone-tmpfiles | systemd]}
      rpm: {dependencies: [systemd]}
    rpm: {buildhost: localhost} # for reproducible builds

checksum:
  name_template: SHA256SUMS
  extra_files: [{glob: "{{ .Env.STAGE }}/walbridge-api-*.jar"}]
