openapi: 3.0.3
info: { title: Blog, version: "1" }
paths:
  /likes:
    get: { operationId: countLikes, responses: { "200": { description: The count } } }
    post: { operationId: like, responses: { "200": { description: The new count } } }
