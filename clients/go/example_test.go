package circlet_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"circlet"
)

func ExampleNew() {
	// An empty Config takes the cluster's address from CIRCLET_URL.
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	_, err = circlet.NewAtomic[string](client, "themes").Get(context.Background(), "nobody")
	fmt.Println(errors.Is(err, circlet.ErrNotFound))
	// Output: true
}

func ExampleNewAtomic() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	type Profile struct{ City string }
	profiles := circlet.NewAtomic[Profile](client, "profiles")
	if err := profiles.Set(ctx, "ada", Profile{City: "Bern"}, circlet.WithTTL(time.Hour)); err != nil {
		log.Fatal(err)
	}
	profile, err := profiles.Get(ctx, "ada")
	fmt.Println(profile.City, err)
	// Output: Bern <nil>
}

func ExampleNewBucket() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	// If two clients write a key at once, a read gets the union of their lists.
	union := func(lists [][]string) []string {
		return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
	}
	interests := circlet.NewBucket(client, "interests", union)
	if err := interests.Set(ctx, "ada", []string{"tea"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(interests.Update(ctx, "ada", func(list []string) ([]string, error) {
		return append(list, "cake"), nil
	}))
	// Output: [tea cake] <nil>
}

func ExampleAtomic_Update() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	scores := circlet.NewAtomic[int](client, "scores")
	fmt.Println(scores.Update(ctx, "ada", func(best int) (int, error) { return max(best, 42), nil }))
	// Output: 42 <nil>
}

func ExampleAtomic_CompareAndSet() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	pages := circlet.NewAtomic[string](client, "wiki")
	entry, err := pages.Put(ctx, "home", "Hello")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(pages.CompareAndSet(ctx, "home", entry, "Welcome"))
	fmt.Println(pages.CompareAndSet(ctx, "home", entry, "Too late"))
	// Output:
	// true <nil>
	// false <nil>
}

func ExampleAtomic_Increment() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	fmt.Println(circlet.NewAtomic[int64](client, "page-views").Increment(ctx, "home", 1))
	// Output: 1 <nil>
}

func ExampleAtomic_Lock() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	lock, err := circlet.NewAtomic[any](client, "report-locks").Lock(ctx, "daily")
	if err != nil {
		log.Fatal(err)
	}
	// The lock's context ends the work if the lease may have ended.
	err = circlet.NewAtomic[string](client, "reports").Set(lock.Context(), "daily", "done")
	fmt.Println(errors.Join(err, lock.Unlock()))
	// Output: <nil>
}

func ExampleAtomic_Keys() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	invoices := circlet.NewAtomic[int](client, "invoices")
	if err := invoices.SetMany(ctx, map[string]int{"2025/9": 30, "2026/1": 10, "2026/2": 20}); err != nil {
		log.Fatal(err)
	}
	for key, err := range invoices.Keys(ctx, circlet.Range{Prefix: "2026/"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(key)
	}
	// Output:
	// 2026/1
	// 2026/2
}

func ExampleAtomic_Watch() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	flags := circlet.NewAtomic[bool](client, "feature-flags")
	if err := flags.Set(ctx, "shop/open", true); err != nil {
		log.Fatal(err)
	}
	for change, err := range flags.Watch(ctx, circlet.Watch{Prefix: "shop/"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(change.Type, change.Key, change.Value)
		break // Otherwise the loop waits for further changes.
	}
	// Output: set shop/open true
}

func ExampleClient_Transaction() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	points := circlet.NewAtomic[int64](client, "points")
	tx := client.Transaction()
	points.In(tx).Increment("ada", 10).Increment("bob", 5)
	committed, err := tx.Commit(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(committed.Counter(points, "ada"), committed.Counter(points, "bob"))
	// Output: 10 5
}

func ExampleClient_Transact() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	balances := circlet.NewAtomic[int64](client, "balances")
	if err := balances.Set(ctx, "ada", 70); err != nil {
		log.Fatal(err)
	}
	err = client.Transact(ctx, func(tx *circlet.Transaction) error {
		balance, err := balances.In(tx).Get(ctx, "ada")
		if err != nil {
			return err
		}
		balances.In(tx).Delete("ada").Increment("bob", balance)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(balances.Get(ctx, "bob"))
	// Output: 70 <nil>
}

func ExampleClient_Snapshot() {
	ctx := context.Background()
	client, err := circlet.New(circlet.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	seats := circlet.NewAtomic[string](client, "seats")
	if err := seats.Set(ctx, "1A", "ada"); err != nil {
		log.Fatal(err)
	}
	var window, aisle circlet.Entry[string]
	if err := client.Snapshot(ctx, seats.Into("1A", &window), seats.Into("1B", &aisle)); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%q %q\n", window.Value, aisle.Value)
	// Output: "ada" ""
}
