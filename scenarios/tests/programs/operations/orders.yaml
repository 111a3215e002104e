openapi: 3.0.3
components:
  schemas:
    address: { properties: { city: { type: string } } }
paths:
  /orders:
    post:
      operationId: create
      requestBody:
        content:
          application/json:
            schema:
              required: [buyer, seller, from, to, lines]
              properties:
                buyer: { type: string }
                seller: { type: string }
                from: { $ref: "#/components/schemas/address" }
                to: { $ref: "#/components/schemas/address" }
                lines: { type: array, minItems: 2, items: { properties: { sku: { type: string } } } }
  /orders/{id}:
    get: { operationId: read }
    patch: { operationId: edit }
