openapi: 3.0.3
info: { title: items, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /items:
    post:
      operationId: addItem
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [price]
              properties: { price: { type: integer, minimum: 10, maximum: 9999 } }
      responses: { "201": { description: Created } }
  /items/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getItem
      responses: { "200": { description: OK } }
    put:
      operationId: editItem
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [price]
              properties: { price: { type: integer, minimum: 10, maximum: 9999 } }
      responses: { "200": { description: OK } }
