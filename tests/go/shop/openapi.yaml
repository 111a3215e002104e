openapi: 3.0.3
info: { title: Shop, version: "1" }
servers: [{ url: "http://localhost:8080" }]
paths:
  /products:
    post:
      operationId: createProduct
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name, price, stock]
              properties:
                name: { type: string }
                price: { $ref: "#/components/schemas/Price" }
                stock: { $ref: "#/components/schemas/Stock" }
      responses:
        "201": { $ref: "#/components/responses/Product" }
  /products/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: string } }]
    get:
      operationId: getProduct
      responses:
        "200": { $ref: "#/components/responses/Product" }
        "404": { description: There is no such product. }
    patch:
      operationId: updateProduct
      description: Changes the given fields, and no others.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                price: { $ref: "#/components/schemas/Price" }
                stock: { $ref: "#/components/schemas/Stock" }
      responses:
        "200": { $ref: "#/components/responses/Product" }
        "404": { description: There is no such product. }
  /orders:
    post:
      operationId: placeOrder
      description: The order is pending at first. It is then confirmed if there is enough stock, or else rejected.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [product_id, quantity]
              properties:
                product_id: { type: string }
                quantity: { type: integer, minimum: 1, maximum: 100, example: 2 }
      responses:
        "201": { $ref: "#/components/responses/Order" }
        "404": { description: There is no such product. }
  /orders/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: string } }]
    get:
      operationId: getOrder
      responses:
        "200": { $ref: "#/components/responses/Order" }
        "404": { description: There is no such order. }
components:
  schemas:
    Price: { type: integer, description: In cents., minimum: 0, maximum: 1000000, example: 450 }
    Stock: { type: integer, minimum: 0, example: 100 }
  responses:
    Product:
      description: The product.
      content:
        application/json:
          schema:
            type: object
            properties:
              id: { type: string }
              name: { type: string }
              price: { $ref: "#/components/schemas/Price" }
              stock: { $ref: "#/components/schemas/Stock" }
    Order:
      description: The order.
      content:
        application/json:
          schema:
            type: object
            properties:
              id: { type: string }
              product_id: { type: string }
              quantity: { type: integer }
              status: { type: string, enum: [pending, confirmed, rejected] }
              total: { type: integer, description: In cents; 0 unless the order is confirmed. }
