package main

import (
	"context"
	"crypto/rand"
	"strconv"
	"time"

	"github.com/redis/rueidis"
)

var (
	acquire = rueidis.NewLuaScript(
		"return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) and redis.call('incr', KEYS[2])")
	release = rueidis.NewLuaScript(
		"return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])")
)

// Lock is held until it is released or expires.
type Lock struct {
	// Token is larger than those of all earlier holders. Send it with each write to the resource.
	Token int64

	client       rueidis.Client
	name, holder string
}

// TryLock returns nil if another client holds the lock.
func TryLock(ctx context.Context, client rueidis.Client, name string, expiry time.Duration) (*Lock, error) {
	holder := rand.Text()
	keys := []string{name, "{" + name + "}:token"}
	arguments := []string{holder, strconv.FormatInt(expiry.Milliseconds(), 10)}
	token, err := acquire.Exec(ctx, client, keys, arguments).AsInt64()
	if rueidis.IsRedisNil(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &Lock{Token: token, client: client, name: name, holder: holder}, nil
}

// Release returns false if the lock had expired.
func (lock *Lock) Release(ctx context.Context) (bool, error) {
	err := release.Exec(ctx, lock.client, []string{lock.name}, []string{lock.holder}).Error()
	if rueidis.IsRedisNil(err) {
		return false, nil
	}
	return err == nil, err
}
