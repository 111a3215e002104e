openapi: 3.0.3
info: { title: meters, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /meters:
    post:
      operationId: addMeter
      responses: { "201": { description: Created } }
  /meters/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getMeter
      responses: { "200": { description: OK } }
  /meters/{id}/readings:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post:
      operationId: addReading
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [amount]
              properties: { amount: { type: integer, minimum: 2, maximum: 100 } }
      responses: { "202": { description: Accepted } }
