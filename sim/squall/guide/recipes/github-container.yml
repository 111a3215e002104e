on: push
jobs:
  sweep:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      # Ubuntu's restriction also applies in containers, and a job with `container` cannot lift it.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: >
          docker run --rm --user "$(id -u):$(id -g)" --volume "$PWD:/project"
          --cap-drop=ALL --security-opt=no-new-privileges --security-opt=seccomp=unconfined
          --security-opt=apparmor=unconfined --security-opt=systempaths=unconfined
          "${{ vars.SQUALL_IMAGE }}" squall sweep shop.toml --for 10m
      # Repros and traces contain the scenario's variables and secrets.
      - { if: failure(), uses: actions/upload-artifact@v4, with: { path: squall-out } }
