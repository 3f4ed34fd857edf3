# actionlint checks this workflow in the gate. It has not run on GitHub yet. CONTRIBUTING.md lists its secrets and variables.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - run: .ci/release "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: artifacts/release
          if-no-files-found: error

  # The files have precompiled code for Arm, which the first job cannot run.
  check-arm:
    needs: make
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 15
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: artifacts/release
      - run: .ci/release-check artifacts/release

  # A draft is not public until an owner publishes it. This job alone may write to the repository, and runs none of its code.
  draft:
    needs: check-arm
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: >-
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "RaftKv ${GITHUB_REF_NAME#v}"
          --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)." ./*

  image:
    needs: check-arm
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: docker build -f deploy/Dockerfile -t raftkv .
      - run: test "$(docker run --rm raftkv --version)" = "raftkv ${GITHUB_REF_NAME#v}"
      - name: Publish the image
        env:
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN }}
          IMAGE_NAME: ${{ vars.IMAGE_NAME }}
          IMAGE_USER: ${{ vars.IMAGE_USER }}
        run: |
          if [ -z "$IMAGE_TOKEN" ]; then echo "::notice::The image is not published, because the secret IMAGE_TOKEN is not set."; exit 0; fi
          : "${IMAGE_NAME:?set this variable to REGISTRY/OWNER/NAME}" "${IMAGE_USER:?set this variable to the user of IMAGE_TOKEN}"
          docker login "${IMAGE_NAME%%/*}" --username "$IMAGE_USER" --password-stdin <<<"$IMAGE_TOKEN"
          docker tag raftkv "$IMAGE_NAME:${GITHUB_REF_NAME#v}"
          docker push "$IMAGE_NAME:${GITHUB_REF_NAME#v}"

  # A published package cannot be replaced, so this job is the last one.
  packages:
    needs: [draft, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    steps:
      - uses: actions/setup-dotnet@v5
        with:
          dotnet-version: 11.0.x
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: sha256sum -c SHA256SUMS
      # A repeated job completes a publication that has stopped halfway. In the first one, --skip-duplicate would hide a refused name.
      - name: Publish the packages
        env:
          NUGET_API_KEY: ${{ secrets.NUGET_API_KEY }}
          NUGET_SOURCE: ${{ vars.NUGET_SOURCE }}
        run: |
          if [ -z "$NUGET_API_KEY" ]; then echo "::notice::No package is published, because the secret NUGET_API_KEY is not set."; exit 0; fi
          : "${NUGET_SOURCE:?set this variable to the address of the package source}"
          if [ "$GITHUB_RUN_ATTEMPT" -gt 1 ]; then set -- --skip-duplicate; fi
          dotnet nuget push '*.nupkg' --source "$NUGET_SOURCE" --api-key "$NUGET_API_KEY" "$@"
