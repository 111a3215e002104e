openapi: 3.0.3
info: { title: orders, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /orders:
    post:
      operationId: addOrder
      responses: { "201": { description: Created } }
  /orders/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getOrder
      responses: { "200": { description: OK } }
  /orders/{id}/state:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    put:
      operationId: setState
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [state]
              properties: { state: { type: string, enum: [shipped, paid, refunded] } }
      responses: { "200": { description: OK } }
