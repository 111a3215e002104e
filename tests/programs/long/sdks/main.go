// Reports each kind of record with the Go SDK. It charges twice if CHARGES is 2.
package main

import (
	"errors"
	"net"
	"os"
	"strconv"
	"time"

	_ "example.com/sdks/early"
	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/antithesishq/antithesis-sdk-go/lifecycle"
)

func main() {
	charges, err := strconv.Atoi(os.Getenv("CHARGES"))
	if err != nil {
		panic(err)
	}
	lifecycle.SetupComplete(nil)
	var lookup *net.DNSError
	_, err = net.LookupHost("absent.invalid")
	assert.Always(errors.As(err, &lookup) && lookup.IsNotFound, "unknown names do not exist", nil)
	time.Sleep(time.Second)
	lifecycle.SendEvent("order", map[string]any{"charges": charges})
	assert.Sometimes(charges > 0, "charged a customer", nil)
	assert.AlwaysLessThan(charges, 10, "charges are bounded", nil)
	assert.Always(charges < 2, "charged at most once", map[string]any{"charges": charges})
	time.Sleep(time.Hour)
}
