// Recipes checks and measures a lock, a near cache and a rate limiter. Each is a file that you can copy.
//
//	go run . 127.0.0.1:16379 lock|cache|invalidation|limiter 5s
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
)

const (
	cachedKeys = 1000
	// One of the cached keys changes so often.
	changeInterval = 10 * time.Millisecond
	// One of so many cached reads is timed.
	timedShare = 16
	// A copy that stays stale for so long was never invalidated.
	staleTimeout = 10 * time.Second

	limitPerSecond = 20_000_000
	limitBlock     = 50_000
	limitBurst     = 10 * limitBlock
)

var ctx = context.Background()

// A recipe runs until the end. It returns how many operations took how long, and the times of single ones.
type recipe func(address string, end time.Time) (int, time.Duration, []time.Duration)

var recipes = map[string]recipe{"lock": locks, "cache": cachedReads, "invalidation": invalidations, "limiter": decisions}

func main() {
	if len(os.Args) != 4 || recipes[os.Args[2]] == nil {
		log.Fatal("usage: recipes ADDRESS lock|cache|invalidation|limiter DURATION")
	}
	end := time.Now().Add(must(time.ParseDuration(os.Args[3])))
	count, took, times := recipes[os.Args[2]](os.Args[1], end)
	fmt.Printf("count %d\nseconds %f\n", count, took.Seconds())
	if len(times) > 0 {
		slices.Sort(times)
		for _, percent := range []int{50, 99} {
			fmt.Printf("p%d_ms %f\n", percent, times[len(times)*percent/100].Seconds()*1000)
		}
	}
}

// locks times only the acquisitions, one after the other.
func locks(address string, end time.Time) (int, time.Duration, []time.Duration) {
	client, token := connect(address), int64(0)
	return oneByOne(end, func() time.Duration {
		begun := time.Now()
		lock := must(TryLock(ctx, client, "lock:orders", time.Minute))
		took := time.Since(begun)
		if lock == nil || lock.Token <= token {
			log.Fatalf("after token %d, the lock is %+v", token, lock)
		}
		if token == 0 && must(TryLock(ctx, client, "lock:orders", time.Minute)) != nil {
			log.Fatal("the lock has two holders")
		}
		if token = lock.Token; !must(lock.Release(ctx)) {
			log.Fatal("the lock was lost")
		}
		return took
	})
}

// cachedReads reads on all cores while keys change.
func cachedReads(address string, end time.Time) (int, time.Duration, []time.Duration) {
	writer, reader, keys := connect(address), connect(address), make([]string, cachedKeys)
	var filling sync.WaitGroup
	for at := range keys {
		keys[at] = "page:" + strconv.Itoa(at)
		filling.Go(func() {
			change(writer, keys[at])
			must(CachedGet(ctx, reader, keys[at]))
		})
	}
	left := time.Until(end)
	filling.Wait()
	go func() {
		for range time.Tick(changeInterval) {
			change(writer, keys[rand.IntN(cachedKeys)])
		}
	}()
	var times []time.Duration
	var guard sync.Mutex
	rounds, took := onAllCores(time.Now().Add(left), func() func() {
		return func() {
			for range timedShare - 1 {
				must(CachedGet(ctx, reader, keys[rand.IntN(cachedKeys)]))
			}
			begun := time.Now()
			must(CachedGet(ctx, reader, keys[rand.IntN(cachedKeys)]))
			took := time.Since(begun)
			guard.Lock()
			defer guard.Unlock()
			times = append(times, took)
		}
	})
	return rounds * timedShare, took, times
}

// invalidations times how long another client reads the old value after a write was acknowledged.
func invalidations(address string, end time.Time) (int, time.Duration, []time.Duration) {
	writer, reader := connect(address), connect(address)
	return oneByOne(end, func() time.Duration {
		value, begun := change(writer, "greeting"), time.Now()
		for must(CachedGet(ctx, reader, "greeting")) != value {
			if time.Since(begun) > staleTimeout {
				log.Fatal("a copy is never invalidated")
			}
			runtime.Gosched()
		}
		return time.Since(begun)
	})
}

// decisions asks one limit on all cores.
func decisions(address string, end time.Time) (int, time.Duration, []time.Duration) {
	const perRound = 1000
	client := connect(address)
	var allowed atomic.Int64
	rounds, took := onAllCores(end, func() func() {
		limiter := must(NewBlockLimiter(client, "limit:api", limitPerSecond, limitBurst, limitBlock))
		return func() {
			count := int64(0)
			for range perRound {
				if must(limiter.Allow(ctx)) {
					count++
				}
			}
			allowed.Add(count)
		}
	})
	if most := limitBurst + int64(limitPerSecond*took.Seconds()); allowed.Load() == 0 || allowed.Load() > most {
		log.Fatalf("%d calls were allowed, of %d at most", allowed.Load(), most)
	}
	return rounds * perRound, took, nil
}

// oneByOne repeats a step, which times itself.
func oneByOne(end time.Time, step func() time.Duration) (int, time.Duration, []time.Duration) {
	var times []time.Duration
	var sum time.Duration
	for len(times) == 0 || time.Now().Before(end) {
		times = append(times, step())
		sum += times[len(times)-1]
	}
	return len(times), sum, times
}

// onAllCores repeats a step that it makes for each core. It returns how often, and how long that took.
func onAllCores(end time.Time, newStep func() func()) (int, time.Duration) {
	var rounds atomic.Int64
	var workers sync.WaitGroup
	begun := time.Now()
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			step, own := newStep(), int64(0)
			for ; own == 0 || time.Now().Before(end); own++ {
				step()
			}
			rounds.Add(own)
		})
	}
	workers.Wait()
	return int(rounds.Load()), time.Since(begun)
}

func connect(address string) rueidis.Client {
	return must(rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{address}, ForceSingleClient: true}))
}

// change gives a key a new value, and returns it.
func change(client rueidis.Client, key string) string {
	value := strconv.FormatInt(time.Now().UnixNano(), 10)
	must(client.Do(ctx, client.B().Set().Key(key).Value(value).Build()).ToString())
	return value
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
