on:
  push:
  schedule:
    - cron: "17 3 * * *"
jobs:
  test:
    runs-on: ubuntu-24.04
    env:
      SQUALL_ARCHIVE: ${{ vars.SQUALL_ARCHIVE }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with: { go-version-file: go.mod }
      - run: |
          curl -fsSL "$SQUALL_ARCHIVE" | tar -xz -C "$RUNNER_TEMP"
          echo "$RUNNER_TEMP"/squall-*/bin >> "$GITHUB_PATH"
          sudo apt-get update
          sudo apt-get install --yes nginx redis-server
          # Ubuntu 24.04 restricts the user namespaces that squall needs.
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: squall doctor
      - run: go test -count=1 ./...
      - if: github.event_name == 'schedule'
        run: >
          squall sweep shop.toml --for 30m
          --set config.programs.orders.environment.RETRY_BUG=false
      # Repros and traces contain the scenario's variables and secrets.
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { path: squall-out }
