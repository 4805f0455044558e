package main

import (
	"context"
	"fmt"
	"log"

	"circlet"
)

type User struct {
	City string `json:"city"`
}

func main() {
	ctx := context.Background()
	client := must(circlet.New(circlet.Config{}))
	defer client.Close()

	users := circlet.NewAtomic[User](client, "users")
	check(users.Set(ctx, "ada", User{City: "Bern"}))
	must(users.Update(ctx, "ada", func(user User) (User, error) {
		user.City = "Basel"
		return user, nil
	}))
	fmt.Println(must(users.Get(ctx, "ada")).City)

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
