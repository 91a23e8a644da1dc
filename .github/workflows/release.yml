# Builds a version tag into a draft release. See RELEASING.md.
name: release
on:
  push: {tags: ["v[0-9]*"]}
permissions: {contents: read}
jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions: {actions: read}
    steps:
      - name: Require a green run of the nightly workflow on this commit
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          runs=$(gh run list --repo "$GITHUB_REPOSITORY" --workflow nightly.yml --commit "$GITHUB_SHA" --status success --json url --jq length)
          if [[ $runs != [1-9]* ]]; then
            echo "::error::The nightly workflow has not passed on $GITHUB_SHA. Run: gh workflow run nightly.yml --ref $GITHUB_REF_NAME"
            exit 1
          fi
  ci:
    needs: nightly
    uses: ./.github/workflows/ci.yml
  release:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions: {contents: write}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - uses: ./.github/actions/setup
      - name: Extract the release notes from the changelog
        run: |
          version=${GITHUB_REF_NAME#v}
          awk -v version="${version%%-*}" '/^## /{found = $2 == version; next} found' CHANGELOG.md |
            sed -E "s#\]\(([^):]+)\)#]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/\1)#g" >"$RUNNER_TEMP/notes.md"
          test -s "$RUNNER_TEMP/notes.md"
      - run: make package
      - name: Upload the files
        env: {GH_TOKEN: "${{ github.token }}"}
        working-directory: dist
        run: |
          test -f "walbridge_${GITHUB_REF_NAME#v}_amd64.deb" # and not a snapshot
          mapfile -t files < <(awk '{print $2}' SHA256SUMS)
          [[ $GITHUB_REF_NAME == *-* ]] && prerelease=true || prerelease=false
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --prerelease="$prerelease" \
            --title "$GITHUB_REF_NAME" --notes-file "$RUNNER_TEMP/notes.md" SHA256SUMS "${files[@]}"
