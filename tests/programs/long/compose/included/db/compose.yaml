services:
  db:
    image: postgres
    environment: [OUTER=$OUTER, INNER=$INNER, PROJECT=$COMPOSE_PROJECT_NAME]
    secrets: [schema]
secrets:
  schema: { file: schema.sql }
