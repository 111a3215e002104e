// A list in Redis through go-redis, for squall's workload "log".
package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/antithesishq/antithesis-sdk-go/assert"
	"github.com/redis/go-redis/v9"

	"squall.example/bugs/harness"
)

func execute(client *redis.Client, request harness.Request) (any, error) {
	ctx := context.Background()
	if request.Op == "append" {
		length, err := client.RPush(ctx, "log", request.Value).Result()
		return length - 1, err
	}
	values := []int64{}
	reply := client.LRange(ctx, "log", request.Offset, -1)
	// ScanSlice ignores the command's error.
	if err := reply.Err(); err != nil {
		return nil, harness.NoEffect{Cause: err}
	}
	harness.Check(reply.ScanSlice(&values))
	distinct := slices.Compact(slices.Sorted(slices.Values(values)))
	assert.Always(len(distinct) == len(values), "a command takes effect at most once",
		harness.Details{"duplicates": len(values) - len(distinct)})
	return values, nil
}

func main() {
	client := redis.NewClient(&redis.Options{
		Addr:            "redis:6379",
		Protocol:        harness.Int("PROTOCOL"),
		ReadTimeout:     harness.Duration("READ_TIMEOUT"),
		MaxRetries:      harness.Int("MAX_RETRIES"),
		PoolSize:        harness.Int("POOL_SIZE"),
		ConnMaxLifetime: harness.Duration("CONNECTION_LIFETIME"),
	})
	harness.ServeLines(func(request harness.Request) (any, error) {
		result, err := execute(client, request)
		// All commands are valid, so Redis rejects one only while it loads its data.
		var reply redis.Error
		if errors.As(err, &reply) {
			assert.Always(strings.HasPrefix(reply.Error(), "LOADING"), "a reply belongs to its command",
				harness.Details{"operation": request.Op, "reply": reply.Error()})
		}
		return result, err
	})
}
