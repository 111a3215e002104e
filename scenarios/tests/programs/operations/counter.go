// A counter in memory, which a request reads and writes in two critical sections.
package main

import (
	"fmt"
	"net/http"
	"sync"
)

var (
	mutex sync.Mutex
	count int
)

func load() int {
	mutex.Lock()
	defer mutex.Unlock()
	return count
}

func main() {
	panic(http.ListenAndServe(":8080", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		value := load()
		if r.Method == http.MethodPost {
			mutex.Lock()
			count = value + 1
			mutex.Unlock()
		}
		fmt.Fprintf(w, `{"count": %d}`, value)
	})))
}
