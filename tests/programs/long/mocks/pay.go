// Does what pay.py does.
package main

import (
	"fmt"
	"net/http"
	"os"
	"time"
)

func main() {
	client := http.Client{Timeout: time.Second}
	for order, attempt := 0, 0; order < 30; attempt++ {
		key := order
		if len(os.Args) > 1 {
			key = attempt
		}
		request, _ := http.NewRequest("POST", fmt.Sprint("https://api.payments.test/", order), nil)
		request.Header.Set("Idempotency-Key", fmt.Sprint(key))
		if response, err := client.Do(request); err != nil {
			fmt.Println("retry:", err)
		} else {
			response.Body.Close()
			order++
		}
		time.Sleep(300 * time.Millisecond)
	}
}
