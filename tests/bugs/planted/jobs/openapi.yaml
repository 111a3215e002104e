openapi: 3.0.3
info: { title: jobs, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /jobs:
    post:
      operationId: addJob
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              properties: { name: { type: string } }
      responses: { "201": { description: Created } }
  /jobs/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getJob
      responses: { "200": { description: OK } }
