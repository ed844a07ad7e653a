# Add to .gitlab-ci.yml. It reviews the repository's MQSC on each merge request.
# Set the CI/CD variable CLWL_PACKAGE to the URL or path of your clwl wheel.
mq-review:
  image: python:3.14
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    GIT_DEPTH: "0"
  before_script:
    - pip install "$CLWL_PACKAGE"
  script:
    - clwl review . --base "$CI_MERGE_REQUEST_DIFF_BASE_SHA" --junit mq-review.xml
  artifacts:
    when: always
    reports:
      junit: mq-review.xml
