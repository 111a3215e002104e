openapi: 3.0.3
info: { title: visits, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /visits:
    post:
      operationId: addVisit
      responses: { "201": { description: Created } }
    get:
      operationId: countVisits
      responses: { "200": { description: OK } }
