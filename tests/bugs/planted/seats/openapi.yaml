openapi: 3.0.3
info: { title: seats, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /seats:
    post:
      operationId: addSeat
      responses: { "201": { description: Created } }
  /seats/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getSeat
      responses: { "200": { description: OK } }
  /seats/{id}/book:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post:
      operationId: bookSeat
      responses: { "200": { description: OK } }
