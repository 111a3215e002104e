openapi: 3.0.3
info: { title: wallets, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /wallets:
    post:
      operationId: addWallet
      responses: { "201": { description: Created } }
  /wallets/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getWallet
      responses: { "200": { description: OK } }
  /wallets/{id}/deposits:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post:
      operationId: deposit
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [amount]
              properties: { amount: { type: integer, minimum: 2, maximum: 100 } }
      responses: { "200": { description: OK } }
