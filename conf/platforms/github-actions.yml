# Save as .github/workflows/mq-review.yml. It reviews the repository's MQSC on each pull request.
# Set the repository variable CLWL_PACKAGE to the URL or path of your clwl wheel.
name: MQ review
on: pull_request
permissions:
  contents: read
jobs:
  review:
    runs-on: ubuntu-latest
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
      - run: clwl review . --base HEAD^1 --format markdown >> "$GITHUB_STEP_SUMMARY"
