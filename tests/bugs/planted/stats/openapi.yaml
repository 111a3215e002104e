openapi: 3.0.3
info: { title: tasks, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /tasks:
    post:
      operationId: addTask
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              properties: { name: { type: string } }
      responses: { "201": { description: Created } }
  /tasks/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getTask
      responses: { "200": { description: OK } }
  /stats:
    get:
      operationId: getStats
      responses: { "200": { description: OK } }
