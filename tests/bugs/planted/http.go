package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"strconv"
	"time"
)

var (
	errInvalid  = errors.New("invalid request")
	errNotFound = errors.New("not found")
	errConflict = errors.New("conflict")
)

type object = map[string]any

// A request has the id in the path, and the body's fields of all systems.
type request struct {
	ID     string `json:"-"`
	Name   string `json:"name"`
	State  string `json:"state"`
	Amount int32  `json:"amount"`
	Price  int32  `json:"price"`
}

// rowID returns the id as a number, or 0, which no row has.
func (in request) rowID() int64 {
	id, err := strconv.ParseInt(in.ID, 10, 64)
	if err != nil {
		return 0
	}
	return id
}

type handler func(ctx context.Context, in request) (any, error)

func route(pattern string, successStatus int, handle handler) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		in := request{ID: r.PathValue("id")}
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil && err != io.EOF {
			respond(w, http.StatusBadRequest, object{"error": err.Error()})
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		result, err := handle(ctx, in)
		if err != nil {
			respond(w, errorStatus(err), object{"error": err.Error()})
			return
		}
		respond(w, successStatus, result)
	})
}

func errorStatus(err error) int {
	switch err {
	case errInvalid:
		return http.StatusBadRequest
	case errNotFound:
		return http.StatusNotFound
	case errConflict:
		return http.StatusConflict
	default:
		return http.StatusServiceUnavailable
	}
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}

func listen() {
	route("GET /{$}", 200, func(context.Context, request) (any, error) {
		return object{}, nil
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}

var httpClient = &http.Client{Timeout: 2 * time.Second}

// call sends a request without a body to another service.
func call(ctx context.Context, method, host, path string) (object, error) {
	outgoing, err := http.NewRequestWithContext(ctx, method, "http://"+host+":8080"+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := httpClient.Do(outgoing)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s", host, response.Status)
	}
	var result object
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, err
}
