// A log in bbolt, for the `log` workload. Usage: bbolt MODE sync|nosync [init]; it has no modes.
package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
)

var bucket = []byte("log")

type request struct {
	ID, Value, Offset uint64
	Op                string
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// encode repeats a number, so that an entry spans several sectors.
func encode(number uint64, count int) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, number), count)
}

func read(log *bolt.Bucket, offset uint64) []uint64 {
	values := []uint64{}
	for ; log.Get(encode(offset, 1)) != nil; offset++ {
		entry := log.Get(encode(offset, 1))
		value := binary.BigEndian.Uint64(entry)
		if !bytes.Equal(entry, encode(value, 200)) {
			panic("damaged entry")
		}
		values = append(values, value)
	}
	return values
}

func main() {
	db, err := bolt.Open("log.db", 0o644, &bolt.Options{NoSync: os.Args[2] != "sync"})
	check(err)
	if len(os.Args) > 3 {
		check(db.Update(func(tx *bolt.Tx) error {
			_, err := tx.CreateBucket(bucket)
			return err
		}))
		return
	}
	check(db.View(func(tx *bolt.Tx) error { return <-tx.Check() }))
	fmt.Println("ready")
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		var result any
		check(input.Decode(&r))
		if r.Op == "append" {
			check(db.Update(func(tx *bolt.Tx) error {
				offset := uint64(len(read(tx.Bucket(bucket), 0)))
				result = offset
				return tx.Bucket(bucket).Put(encode(offset, 1), encode(r.Value, 200))
			}))
		} else {
			check(db.View(func(tx *bolt.Tx) error {
				result = read(tx.Bucket(bucket), r.Offset)
				return nil
			}))
		}
		check(json.NewEncoder(os.Stdout).Encode(map[string]any{"id": r.ID, "ok": result}))
	}
}
