# A job cannot set container options. GitLab's hosted Linux runners are privileged; for your own,
# set `privileged = true` in `[runners.docker]`.
sweep:
  image: $SQUALL_IMAGE
  script: [squall sweep shop.toml --for 10m]
  # Repros and traces contain the scenario's variables and secrets.
  artifacts: { when: always, paths: [squall-out], reports: { junit: squall-out/junit.xml } }
