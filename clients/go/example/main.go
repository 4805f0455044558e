package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"circlet"
)

type User struct {
	City string `json:"city"`
}

// A cart keeps the latest line of each item, so a removal survives a merge.
type Cart map[string]Line
type Line struct{ Time, Quantity int64 }

func merge(carts []Cart) Cart {
	merged := Cart{}
	for _, cart := range carts {
		for item, line := range cart {
			if line.Time >= merged[item].Time {
				merged[item] = line
			}
		}
	}
	return merged
}

func put(item string, quantity int64) func(Cart) (Cart, error) {
	return func(cart Cart) (Cart, error) {
		return merge([]Cart{cart, {item: {time.Now().UnixMicro(), quantity}}}), nil
	}
}

func main() {
	ctx := context.Background()
	client := must(circlet.New(circlet.Config{}))
	defer client.Close()

	users := circlet.NewAtomic[User](client, "users")
	check(users.Set(ctx, "ada", User{City: "Bern"}))
	fmt.Println(must(users.Get(ctx, "ada")).City)

	carts := circlet.NewBucket(client, "baskets", merge)
	must(carts.Update(ctx, "ada", put("tea", 2)))
	must(carts.Update(ctx, "ada", put("jam", 1)))
	for item, line := range must(carts.Update(ctx, "ada", put("jam", 0))) {
		if line.Quantity > 0 {
			fmt.Println(item)
		}
	}

	fmt.Println(must(circlet.NewAtomic[int64](client, "visits").Increment(ctx, "home", 1)))

	lock := must(circlet.NewAtomic[any](client, "locks").Lock(ctx, "report"))
	fmt.Println("fencing token", lock.Token)
	check(lock.Unlock())

	for key, err := range users.Keys(ctx, circlet.Range{Prefix: "a"}) {
		check(err)
		fmt.Println(key)
	}

	for change, err := range users.Watch(ctx, circlet.Watch{Prefix: "a"}) {
		check(err)
		fmt.Println(change.Type, change.Key)
		break
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
