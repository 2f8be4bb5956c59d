package main

import (
	"context"
	"time"

	"github.com/redis/rueidis"
)

// A copy is read again after this time, even if the key has not changed.
const keptFor = time.Minute

// CachedGet reads a key from the client's memory. The server invalidates the copy when the key changes.
func CachedGet(ctx context.Context, client rueidis.Client, key string) (string, error) {
	return client.DoCache(ctx, client.B().Get().Key(key).Cache(), keptFor).ToString()
}
