package main

import (
	"cmp"
	"context"
	"io"
	"log"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"squall.example/services/shop/pb"
)

// api translates the requests of openapi.yaml into gRPC calls.
type api struct {
	catalog pb.CatalogClient
	orders  pb.OrdersClient
}

func serveAPI() error {
	registry := openRegistry()
	a := api{pb.NewCatalogClient(registry.dial("catalog")), pb.NewOrdersClient(registry.dial("orders"))}
	route("POST /products", http.StatusCreated, a.createProduct)
	route("GET /products/{id}", http.StatusOK, a.getProduct)
	route("PATCH /products/{id}", http.StatusOK, a.updateProduct)
	route("POST /orders", http.StatusCreated, a.placeOrder)
	route("GET /orders/{id}", http.StatusOK, a.getOrder)
	return http.ListenAndServe(":8080", nil)
}

func (a api) createProduct(ctx context.Context, r *http.Request) (proto.Message, error) {
	var product pb.Product
	if err := decode(r, &product); err != nil {
		return nil, err
	}
	return a.catalog.CreateProduct(ctx, &product)
}

func (a api) getProduct(ctx context.Context, r *http.Request) (proto.Message, error) {
	return a.catalog.GetProduct(ctx, &pb.Key{Id: r.PathValue("id")})
}

func (a api) updateProduct(ctx context.Context, r *http.Request) (proto.Message, error) {
	var update pb.ProductUpdate
	if err := decode(r, &update); err != nil {
		return nil, err
	}
	update.Id = r.PathValue("id")
	if bug == race {
		// Sends the absent fields too, with values that another service may change meanwhile.
		current, err := a.catalog.GetProduct(ctx, &pb.Key{Id: update.Id})
		if err != nil {
			return nil, err
		}
		update.Price = cmp.Or(update.Price, &current.Price)
		update.Stock = cmp.Or(update.Stock, &current.Stock)
	}
	return a.catalog.UpdateProduct(ctx, &update)
}

func (a api) placeOrder(ctx context.Context, r *http.Request) (proto.Message, error) {
	var order pb.Order
	if err := decode(r, &order); err != nil {
		return nil, err
	}
	return a.orders.PlaceOrder(ctx, &order)
}

func (a api) getOrder(ctx context.Context, r *http.Request) (proto.Message, error) {
	return a.orders.GetOrder(ctx, &pb.Key{Id: r.PathValue("id")})
}

func route(pattern string, success int, handle func(context.Context, *http.Request) (proto.Message, error)) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		response, err := handle(ctx, r)
		if err != nil {
			writeError(w, err)
			return
		}
		body, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(response)
		if err != nil {
			writeError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(success)
		w.Write(body)
	})
}

// decode reads the whole body, whose size nginx limits.
func decode(r *http.Request, message proto.Message) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if err := protojson.Unmarshal(body, message); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}

func writeError(w http.ResponseWriter, err error) {
	switch failure := status.Convert(err); failure.Code() {
	case codes.InvalidArgument:
		http.Error(w, failure.Message(), http.StatusBadRequest)
	case codes.NotFound:
		http.Error(w, failure.Message(), http.StatusNotFound)
	default:
		log.Print(err)
		http.Error(w, "the shop is unavailable", http.StatusServiceUnavailable)
	}
}
