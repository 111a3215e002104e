openapi: 3.0.3
info: { title: transfers, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /transfers:
    post:
      operationId: transfer
      responses: { "200": { description: OK } }
  /checking:
    get:
      operationId: getChecking
      responses: { "200": { description: OK } }
  /savings:
    get:
      operationId: getSavings
      responses: { "200": { description: OK } }
