include:
  - db/compose.yaml
  - path: [parts/one.yaml, parts/two.yaml]
    project_directory: db
    env_file: parts/parts.env
services:
  app:
    image: app
    environment: [INNER=$INNER]
    depends_on:
      migrate: { condition: service_completed_successfully }
  db:
    user: postgres
