swagger: "2.0"
paths:
  /items:
    post: { operationId: add }
  /items/{id}:
    get: { operationId: get }
  /items/{id}/sell:
    post: { operationId: sell }
  /items/{id}/restock:
    post: { operationId: restock }
