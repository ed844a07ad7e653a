# Save as .github/workflows/mq-review.yml. It reviews what Helm or Kustomize would deploy.
# Set the repository variable CLWL_PACKAGE to the URL or path of your clwl wheel.
# Keep the lines of the matrix that apply, one for each environment.
name: MQ review
on: pull_request
permissions:
  contents: read
jobs:
  review:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        render:
          - helm template mq chart --values chart/values-prod.yaml
          - kustomize build overlays/prod
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 2 # The merge commit, and the target branch as its first parent.
      - uses: actions/setup-python@v5
        with:
          python-version: "3.14"
      - run: pip install "$CLWL_PACKAGE"
        env:
          CLWL_PACKAGE: ${{ vars.CLWL_PACKAGE }}
      - env:
          RENDER: ${{ matrix.render }}
        run: |
          git worktree add --detach "$RUNNER_TEMP/base" HEAD^1
          mkdir "$RUNNER_TEMP/before" "$RUNNER_TEMP/after"
          (cd "$RUNNER_TEMP/base" && $RENDER) > "$RUNNER_TEMP/before/rendered.yaml"
          $RENDER > "$RUNNER_TEMP/after/rendered.yaml"
          if [ -f .clwl-accept ]; then cp .clwl-accept "$RUNNER_TEMP/after"; fi
          cd "$RUNNER_TEMP"
          if [ -f base/.clwl-accept ]; then cp base/.clwl-accept before; fi
          clwl review before after --format markdown >> "$GITHUB_STEP_SUMMARY"
