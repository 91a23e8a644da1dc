# Builds a version tag into a draft release, and pushes its images when the draft is published. See RELEASING.md.
name: release
on:
  push: {tags: ["v[0-9]*"]}
  release: {types: [published]}
permissions: {contents: read}
jobs:
  ci:
    if: github.event_name == 'push'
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
        with: {cache: "false"} # A nightly job that builds Kafka's trunk could have written the caches.
      - name: Extract the release notes from the changelog
        run: |
          version=${GITHUB_REF_NAME#v}
          awk -v version="${version%%-*}" '/^## /{found = $2 == version; next} found' CHANGELOG.md |
            sed -E "s#\]\(([^):]+)\)#]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/\1)#g" >"$RUNNER_TEMP/notes.md"
          test -s "$RUNNER_TEMP/notes.md"
      - run: make vuln package
      - name: Upload the files
        env: {GH_TOKEN: "${{ github.token }}"}
        working-directory: dist
        run: |
          test -f "walbridge_${GITHUB_REF_NAME#v}_amd64.deb" # and not a snapshot
          mapfile -t files < <(awk '{print $2}' SHA256SUMS)
          [[ $GITHUB_REF_NAME == *-* ]] && prerelease=true || prerelease=false
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --prerelease="$prerelease" \
            --title "$GITHUB_REF_NAME" --notes-file "$RUNNER_TEMP/notes.md" SHA256SUMS "${files[@]}"
  images:
    if: github.event_name == 'release'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: {contents: read, packages: write}
    steps:
      - name: Push the images of the release
        env:
          GH_TOKEN: ${{ github.token }}
          IMAGE_PREFIX: ${{ vars.IMAGE_PREFIX }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN || github.token }}
        run: |
          : "${IMAGE_PREFIX:?set this repository variable to REGISTRY/NAMESPACE}"
          version=${GITHUB_REF_NAME#v}
          gh release download "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --pattern '*-oci.tar' --pattern SHA256SUMS
          sha256sum --check --ignore-missing SHA256SUMS
          skopeo login --username "$REGISTRY_USER" --password-stdin "${IMAGE_PREFIX%%/*}" <<<"$REGISTRY_TOKEN"
          for image in walbridge walbridge-agent; do
            skopeo copy --all "oci-archive:$image-$version-oci.tar" "docker://$IMAGE_PREFIX/$image:$version"
          done
