openapi: 3.0.3
info: { title: Shop, version: "1" }
paths:
  /health:
    get: { operationId: health, responses: { "200": { description: running } } }
  /orders/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: string } }]
    post: { operationId: placeOrder, responses: { "200": { description: paid } } }
    get:
      operationId: getOrder
      responses: { "200": { description: paid }, "404": { description: not paid } }
