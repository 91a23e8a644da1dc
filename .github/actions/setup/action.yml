name: setup
description: Install Go, the JDKs, micromamba and the Debian packages that the tests need
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with: {go-version-file: go.mod}
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        cache: maven
        # The last version is the default.
        java-version: |
          25
          17
    - uses: mamba-org/setup-micromamba@v2
      with: {init-shell: none}
    - run: sudo env "PATH=$PATH" make ci-deps
      shell: bash
