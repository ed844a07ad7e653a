name: Weekly

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: [test-full, platforms]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: | # the last is the default; some platforms' libraries need an older one
            3.11
            3.12
            3.14
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      # The test on separate hosts creates network namespaces, which needs root.
      - run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.target }} JOBS=4
