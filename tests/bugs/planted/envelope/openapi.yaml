openapi: 3.0.3
info: { title: cards, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /cards:
    post:
      operationId: addCard
      responses: { "200": { description: OK } }
  /cards/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getCard
      responses: { "200": { description: OK } }
  /cards/{id}/topup:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post:
      operationId: topUpCard
      responses: { "200": { description: OK } }
  /cards/{id}/claim:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post:
      operationId: claimCard
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              properties: { name: { type: string } }
      responses: { "200": { description: OK } }
