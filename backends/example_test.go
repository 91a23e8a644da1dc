package backends_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
)

func Example() {
	ctx, bucket := context.Background(), mem.New(mem.Options{})
	defer bucket.Close()
	if err := backends.Write(ctx, bucket, "wal/0001", []byte("record batch")); err != nil {
		log.Fatal(err)
	}

	p := make([]byte, 5)
	fmt.Println(bucket.ReadAt(ctx, "wal/0001", p, 7), string(p))

	// Reads are never partial, and objects are never overwritten.
	fmt.Println(errors.Is(bucket.ReadAt(ctx, "wal/0001", p, 8), backends.ErrRange))
	fmt.Println(errors.Is(backends.Write(ctx, bucket, "wal/0001", p), backends.ErrExists))
	// Output:
	// <nil> batch
	// true
	// true
}
