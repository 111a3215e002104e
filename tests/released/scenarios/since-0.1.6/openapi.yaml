openapi: 3.0.3
info: { title: depot, version: "1" }
paths:
  /orders:
    post: { operationId: order, responses: { "201": { description: created } } }
  /orders/{id}:
    parameters: &id [{ name: id, in: path, required: true, schema: { type: string } }]
    get: { operationId: get, responses: { "200": { description: found } } }
  /orders/{id}/parcels:
    parameters: *id
    post: { operationId: pack, responses: { "200": { description: added } } }
  /orders/{id}/payment:
    parameters: *id
    post: { operationId: pay, responses: { "200": { description: paid } } }
