name: check

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # Tests install Debian's programs, mount file systems, leave orphans to init, and keep stores in /dev/shm.
    container:
      image: node:20-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=4g
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: .ci/run
