version: "2"
run:
  build-tags: [integration, release, sizing, testbench]
formatters:
  enable: [gofmt]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable: [depguard, errorlint, forbidigo, nilerr, nilnesserr, nolintlint]
  exclusions:
    rules:
      # Report shadowed errors, except in the self-contained `if err := f(); err != nil {`.
      - {linters: [govet], text: 'shadow: declaration of "[^e]'}
      - {linters: [govet], text: shadow, source: '^\s*if .*; err != nil \{'}
      - {linters: [errcheck], source: '^\s*(defer .*(Close\(|os\.Remove)|<-\w+$)'}
      - {linters: [errcheck], path: _test\.go, source: 'Close\(|^\s*for .*range '}
      - {linters: [forbidigo], path: '_test\.go$|test/|^(bench|docs|integration|tools)/'}
  settings:
    forbidigo:
      forbid: [{pattern: '^(os|root)\.ReadFile$', msg: 'use package inputfile, which limits the size'}]
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    govet:
      enable: [shadow]
    nolintlint: {require-explanation: true, require-specific: true}
    staticcheck:
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    depguard:
      # Imports point one way: cmd -> command -> recovery, report -> client -> server -> pool, backends -> internal.
      # In lax mode, the longest matching prefix decides.
      rules:
        product:
          list-mode: lax
          files: ["${base-path}/{client,cmd,command,internal,recovery,report,server}/**", "!**/internal/sim/**", "!**/*test/*.go", "!$test"]
          deny:
            - {pkg: testing, desc: the binary contains no test code}
            - {pkg: github.com/walbridge/walbridge/integration, desc: the binary contains no test code}
            - {pkg: github.com/walbridge/walbridge/bench, desc: the binary contains no benchmarks}
        cmd:
          list-mode: lax
          files: ["${base-path}/cmd/**", "!$test"]
          deny:
            - {pkg: text/tabwriter, desc: cmd has only flags and wiring; render in command or report}
            - {pkg: text/template, desc: cmd has only flags and wiring; render in command or report}
            - {pkg: html/template, desc: cmd has only flags and wiring; render in command or report}
            - {pkg: google.golang.org/protobuf/encoding, desc: cmd has only flags and wiring; render in command or report}
            - {pkg: github.com/walbridge/walbridge/report/ledger, desc: cmd has only flags and wiring; measure in command}
            - {pkg: github.com/walbridge/walbridge/report/exporter, desc: cmd has only flags and wiring; measure in command}
            - {pkg: net/http, desc: cmd has only flags and wiring; serve in command}
            - {pkg: golang.org/x/sync, desc: cmd has only flags and wiring; a workflow belongs in command}
        flags:
          list-mode: lax
          files: ["${base-path}/{client,command,internal,recovery,report,server}/**"]
          deny:
            - {pkg: github.com/spf13, desc: only cmd defines commands and flags}
        report:
          list-mode: lax
          files: ["${base-path}/report/**", "!$test"]
          allow: [github.com/walbridge/walbridge/server/cost, github.com/walbridge/walbridge/backends/latency]
          deny:
            - {pkg: github.com/walbridge/walbridge/server, desc: the report needs no daemon and no bucket; it shares only their prices and models}
            - {pkg: github.com/walbridge/walbridge/backends, desc: the report needs no daemon and no bucket; it shares only their prices and models}
        commands:
          list-mode: lax
          files: ["${base-path}/{client,recovery,report}/**"]
          deny:
            - {pkg: github.com/walbridge/walbridge/command, desc: only cmd and other commands depend on a command}
        clients:
          list-mode: lax
          files: ["${base-path}/client/**"]
          deny:
            - {pkg: github.com/walbridge/walbridge/recovery, desc: a client does not depend on its callers}
            - {pkg: github.com/walbridge/walbridge/report, desc: a client does not depend on its callers}
        helpers:
          list-mode: lax
          files: ["${base-path}/internal/**", "!$test"]
          allow: [github.com/walbridge/walbridge/proto]
          deny:
            - {pkg: github.com/walbridge/walbridge, desc: a helper depends only on the generated messages}
        server-imports:
          list-mode: lax
          files: ["${base-path}/server/**", "!$test"]
          deny:
            - {pkg: github.com/walbridge/walbridge/client, desc: the daemon does not depend on the commands}
            - {pkg: github.com/walbridge/walbridge/command, desc: the daemon does not depend on the commands}
            - {pkg: github.com/walbridge/walbridge/recovery, desc: the daemon does not depend on the commands}
            - {pkg: github.com/walbridge/walbridge/report, desc: the daemon does not depend on the commands}
        relay:
          list-mode: lax
          files: ["${base-path}/server/{relay,write,format}/**"]
          deny:
            - {pkg: github.com/walbridge/walbridge/server/backup, desc: the relay and the shared write path work without the backup}
        backup:
          list-mode: lax
          files: ["${base-path}/server/{backup,write,format}/**", "${base-path}/recovery/**"]
          deny:
            - {pkg: github.com/walbridge/walbridge/server/relay, desc: the backup and the shared write path work without the relay}
        server:
          list-mode: lax
          files: ["${base-path}/{recovery,server}/**", "!**/*test/*.go", "!$test"]
          allow: [github.com/walbridge/walbridge/backends/breaker, github.com/walbridge/walbridge/backends/quorum, github.com/walbridge/walbridge/backends/metered]
          deny:
            - {pkg: github.com/walbridge/walbridge/backends/, desc: the server depends on the Bucket interface; only cmd selects backends}
        server-tests:
          list-mode: lax
          files: ["${base-path}/server/**"]
          deny:
            - {pkg: github.com/walbridge/walbridge/integration, desc: the harness depends on the server; the server and its tests must not depend on it}
        frame:
          list-mode: lax
          files: ["${base-path}/server/format/frame/**", "!$test"]
          allow:
            - github.com/walbridge/walbridge/backends$
            - github.com/walbridge/walbridge/proto/walbridge/frame
            - github.com/walbridge/walbridge/server/format/recordbatch
          deny:
            - {pkg: github.com/walbridge/walbridge, desc: the storage format is independent of the daemon}
            - {pkg: google.golang.org/grpc, desc: the storage format does no I/O}
            - {pkg: net, desc: the storage format does no I/O}
            - {pkg: os, desc: the storage format does no I/O}
        backends:
          list-mode: lax
          files: ["${base-path}/backends/**", "!**/backends/{registry,file/filetest}/**", "!$test"]
          allow:
            - github.com/walbridge/walbridge/backends$
            - github.com/walbridge/walbridge/backends/breaker
            - github.com/walbridge/walbridge/backends/internal
            - github.com/walbridge/walbridge/backends/latency
            - github.com/walbridge/walbridge/internal/backoff
            - github.com/walbridge/walbridge/internal/inputfile
            - github.com/walbridge/walbridge/internal/sleep
          deny:
            - {pkg: github.com/walbridge/walbridge, desc: a backend or decorator depends only on the Bucket interface}
        backend-metrics:
          list-mode: lax
          files: ["${base-path}/backends/**", "!**/backends/{metered,quorum,registry}/**", "!$test"]
          deny:
            - {pkg: github.com/prometheus, desc: use the metered decorator}
        no-grpc:
          list-mode: lax
          files: ["${base-path}/{backends,pool}/**", "!**/backends/gcs/**", "!$test"]
          deny:
            - {pkg: google.golang.org/grpc, desc: return sentinel errors; server/rpc maps them to status codes}
        leaves:
          list-mode: lax
          files: ["${base-path}/{pool,proto}/**", "!$test"]
          allow: [github.com/walbridge/walbridge/proto, github.com/walbridge/walbridge/internal/backoff]
          deny:
            - {pkg: github.com/walbridge/walbridge, desc: pool and proto are leaf packages}
