openapi: 3.0.3
info: { title: shelves, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /shelves:
    post:
      operationId: addShelf
      responses: { "201": { description: Created } }
  /shelves/{id}/watchers:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post:
      operationId: addWatcher
      responses: { "201": { description: Created } }
    get:
      operationId: listWatchers
      responses: { "200": { description: OK } }
  /shelves/{id}/books:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post:
      operationId: addBook
      responses: { "201": { description: Created } }
  /shelves/{id}/notices:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get:
      operationId: listNotices
      responses: { "200": { description: OK } }
