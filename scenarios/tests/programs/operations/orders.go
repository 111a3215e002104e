// A shop that reads its stock from the store of stock.py, and writes it back.
package main

import (
	"fmt"
	"net/http"
)

func call(method, path string) (stock int) {
	request, _ := http.NewRequest(method, "http://store:8080"+path, nil)
	if response, err := http.DefaultClient.Do(request); err == nil {
		defer response.Body.Close()
		fmt.Fscan(response.Body, &stock)
	}
	return stock
}

func serve(w http.ResponseWriter, r *http.Request) {
	stock := call("GET", "/stock")
	if r.URL.Path == "/panic" {
		panic("no such article")
	} else if r.Method == http.MethodPost {
		call("PUT", fmt.Sprint("/stock?n=", stock-1))
	}
	fmt.Fprintf(w, `{"stock": %d}`, stock)
}

func main() {
	panic(http.ListenAndServe(":8080", http.HandlerFunc(serve)))
}
