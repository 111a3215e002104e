openapi: 3.0.3
info: { title: exports, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /exports:
    post:
      operationId: addExport
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              properties: { name: { type: string } }
      responses: { "202": { description: Accepted } }
  /exports/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getExport
      responses: { "200": { description: OK } }
