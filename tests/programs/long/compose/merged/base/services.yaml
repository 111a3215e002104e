services:
  root:
    image: app
    env_file: base.env
    environment: [LEVEL=root, OVERRIDDEN=root]
    volumes: ["./conf:/etc/base:ro", "../team/conf:/etc/own:ro"]
  web:
    extends: root
    command: serve --port 80
    healthcheck: { test: [CMD-SHELL, check web] }
