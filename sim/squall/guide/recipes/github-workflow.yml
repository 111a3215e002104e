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
      - run: |
          curl -fsSL "$SQUALL_ARCHIVE" | tar -xz -C "$RUNNER_TEMP"
          echo "$RUNNER_TEMP"/squall-*/bin >> "$GITHUB_PATH"
          # Ubuntu 24.04 restricts the user namespaces that squall needs.
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: CGO_ENABLED=0 go build -o bin/shop .
      - run: docker compose pull --ignore-buildable && docker compose build
      - run: squall doctor compose.yaml
      - uses: actions/cache/restore@v4
        with:
          path: squall-out/tri*.json
          key: squall-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: squall-
      - run: squall test compose.yaml --api openapi.yaml
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: squall-out/tri*.json
          key: squall-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { path: squall-out }
