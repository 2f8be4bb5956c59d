// Command checks runs go-redis on slots that keep moving: checks HOST:PORT,…
package main

import (
	"context"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

func expect(what string, found int64, err error, wanted int64) {
	if err != nil || found != wanted {
		log.Fatalf("%s: %d instead of %d (%v)", what, found, wanted, err)
	}
}

func main() {
	ctx := context.Background()
	// It follows three redirects at most.
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: strings.Split(os.Args[1], ",")})
	script := redis.NewScript("return redis.call('incr', KEYS[1])")
	end := time.Now().Add(8 * time.Second)
	for round := int64(1); time.Now().Before(end); round++ {
		sum, err := cluster.Incr(ctx, "{a}plain").Result()
		expect("INCR", sum, err, round)
		sum, err = script.Run(ctx, cluster, []string{"{b}script"}).Int64()
		expect("a script", sum, err, round)
		for _, pipeline := range []redis.Pipeliner{cluster.Pipeline(), cluster.TxPipeline()} {
			pipeline.Incr(ctx, "{jobs}one")
			pipeline.Incr(ctx, "{jobs}one")
			if _, err := pipeline.Exec(ctx); err != nil {
				log.Fatalf("a pipeline: %v", err)
			}
		}
		sum, err = cluster.Get(ctx, "{jobs}one").Int64()
		expect("pipelines", sum, err, 4*round)
	}
}
