name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  release:
    name: make release
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - name: Check that the tag is the version in the source
        run: grep -qxF "const Version = \"${GITHUB_REF_NAME#v}\"" internal/lib/buildinfo/buildinfo.go
      - run: make test
      - run: make release
      - run: helm package deploy/helm/barnabas --destination dist
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: awk '/^## / { n++; next } n == 1' CHANGELOG.md | gh release create "$GITHUB_REF_NAME" --draft --notes-file - dist/*
