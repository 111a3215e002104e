package harness

import (
	"context"
	"log"
	"math"
	"math/rand/v2"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
)

// LogUniform returns a value from low to high; each order of magnitude is equally likely. Like all
// randomness of a program under squall, it depends only on the run's seed.
func LogUniform[T ~int | ~int64](low, high T) T {
	return min(high, T(float64(low)*math.Pow(float64(high+1)/float64(low), rand.Float64())))
}

// Pick returns a random element.
func Pick[T any](items []T) T { return items[rand.IntN(len(items))] }

// Sleep waits for an exponentially distributed time. It returns false once the context has ended.
func Sleep(ctx context.Context, mean time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(time.Duration(rand.ExpFloat64() * float64(mean))):
		return true
	}
}

// Operation is one kind of call that a client of type C makes.
type Operation[C any] struct {
	Name string
	// Weight is the typical weight, which NewMix scales.
	Weight float64
	// Essential operations are part of every mix.
	Essential bool
	// Run returns the error of the system under test, which is expected under faults.
	Run func(C) error
}

// Mix is a weighted choice of operations.
type Mix[C any] struct {
	operations []Operation[C]
	total      float64
}

// NewMix leaves out each inessential operation in one run of four, and scales the weights of the
// others by 1/4 to 4.
func NewMix[C any](operations []Operation[C]) *Mix[C] {
	mix := &Mix[C]{}
	for _, operation := range operations {
		if !operation.Essential && rand.IntN(4) == 0 {
			continue
		}
		operation.Weight *= math.Pow(4, 2*rand.Float64()-1)
		log.Printf("mix: %s has weight %.1f", operation.Name, operation.Weight)
		mix.operations = append(mix.operations, operation)
		mix.total += operation.Weight
	}
	return mix
}

// Run runs one random operation.
func (m *Mix[C]) Run(client C) {
	rest := rand.Float64() * m.total
	for _, operation := range m.operations {
		if rest -= operation.Weight; rest < 0 {
			if operation.Run(client) == nil {
				assert.Reachable(operation.Name+" succeeded", nil)
			}
			return
		}
	}
}
