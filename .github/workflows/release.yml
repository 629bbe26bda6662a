name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

defaults:
  run:
    shell: bash # Naming the shell turns on pipefail.

jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write # for the release and its files
      packages: write # for the image and the chart
      id-token: write # for signing the provenance
      attestations: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false # Nothing that another run has built goes into a release.
      - uses: mamba-org/setup-micromamba@v3 # Helm and Syft come from conda-forge.
        with:
          init-shell: none

      - name: Name the release
        run: |
          version=${GITHUB_REF_NAME#v}
          if ! grep -qxF "const lastRelease = \"$version\"" internal/base/version/version.go; then
            echo "The tag is $GITHUB_REF_NAME, but lastRelease in internal/base/version/version.go is not $version." >&2
            exit 1
          fi
          echo "VERSION=$version" >>"$GITHUB_ENV"
          echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_ENV"
          sed -n "/^## $version\$/,/^## /{/^## /!p;}" CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          test -s "$RUNNER_TEMP/notes.md"

      - name: Build the archives, the Debian packages, the chart and the SBOMs
        run: |
          make dist
          make deb DEB_ARCH=amd64
          make deb DEB_ARCH=arm64
          make chart sbom
          cd dist
          sha256sum --check SHA256SUMS

      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4 # Helm uses this login too.
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build and push the image
        id: image
        uses: docker/build-push-action@v7
        with:
          context: .
          file: deploy/Dockerfile
          platforms: linux/amd64,linux/arm64
          build-args: VERSION=${{ env.VERSION }}
          tags: ${{ env.IMAGE }}:${{ env.VERSION }}
          labels: org.opencontainers.image.source=${{ github.server_url }}/${{ github.repository }}
          sbom: true
          push: true
      - name: Push the chart
        run: .tools/deploy-tools/bin/helm push "dist/fingerpost-$VERSION.tgz" "oci://$IMAGE/charts"

      # Most of GitHub's plans have attestations only for public repositories.
      - name: Attest the image's provenance
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - name: Attest the files' provenance
        id: provenance
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/SHA256SUMS

      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
          PROVENANCE: ${{ steps.provenance.outputs.bundle-path }}
        run: |
          if [ -n "$PROVENANCE" ]; then
            cp "$PROVENANCE" dist/provenance.sigstore.json
          fi
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "Fingerpost $VERSION" --notes-file "$RUNNER_TEMP/notes.md"
