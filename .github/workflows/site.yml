name: Manual

on:
  push:
    branches: [main]
    paths: ["docs/**", "internal/devtools/site/**", ".github/workflows/site.yml"]
  workflow_dispatch:

permissions:
  contents: read
  pages: write
  id-token: write

concurrency: pages

jobs:
  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: mamba-org/setup-micromamba@v3 # It installs MkDocs.
      - run: make site INSTALL=1 SOURCE="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-pages-artifact@v4
        with:
          path: bin/site
      - uses: actions/deploy-pages@v4
        id: deployment
