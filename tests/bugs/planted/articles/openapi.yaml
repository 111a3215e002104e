openapi: 3.0.3
info: { title: articles, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /articles:
    post:
      operationId: addArticle
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              properties: { name: { type: string } }
      responses: { "201": { description: Created } }
  /articles/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: getArticle
      responses: { "200": { description: OK } }
  /search:
    get:
      operationId: search
      responses: { "200": { description: OK } }
