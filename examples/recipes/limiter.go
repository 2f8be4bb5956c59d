package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/rueidis"
)

// BlockLimiter takes tokens from a bucket in the cluster, a block at a time, and spends them alone.
// All limiters of a key together never get more than the bucket has issued. Use one for each goroutine.
type BlockLimiter struct {
	client       rueidis.Client
	key          string
	bucket       []string
	block        int
	pause        time.Duration
	tokens       int
	refusedUntil time.Time
}

// NewBlockLimiter allows perSecond calls, and burst at once.
func NewBlockLimiter(client rueidis.Client, key string, perSecond, burst, block int) (*BlockLimiter, error) {
	if perSecond < 1 || block < 1 || block > burst {
		return nil, fmt.Errorf("cannot allow %d a second in blocks of %d with a burst of %d", perSecond, block, burst)
	}
	// The bucket counts whole blocks: it keeps time in microseconds, too coarse for one token.
	micros := (block*1_000_000 + perSecond - 1) / perSecond
	bucket := []string{strconv.Itoa(burst/block - 1), "1000000", strconv.Itoa(micros)}
	pause := time.Duration(micros) * time.Microsecond
	return &BlockLimiter{client: client, key: key, bucket: bucket, block: block, pause: pause}, nil
}

// Allow decides one call.
func (limiter *BlockLimiter) Allow(ctx context.Context) (bool, error) {
	if limiter.tokens == 0 {
		// After a refusal, the bucket needs this long for another block.
		if time.Until(limiter.refusedUntil) > 0 {
			return false, nil
		}
		throttle := limiter.client.B().Arbitrary("CL.THROTTLE").Keys(limiter.key).Args(limiter.bucket...)
		reply, err := limiter.client.Do(ctx, throttle.Build()).AsIntSlice()
		if err != nil {
			return false, err
		}
		if isRefused := reply[0] == 1; isRefused {
			limiter.refusedUntil = time.Now().Add(limiter.pause)
			return false, nil
		}
		limiter.tokens = limiter.block
	}
	limiter.tokens--
	return true, nil
}
