package circlet_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"circlet"
)

func TestTheTransactionsOfTheManualRenameAUser(t *testing.T) {
	type User struct{ Login string }
	client, check := direct, func(err error) { expect(t, err, nil) }
	users, logins := circlet.NewAtomic[User](client, "users"), circlet.NewAtomic[string](client, "logins")

	tx := client.Transaction()
	logins.In(tx).Create("ada", "17")
	users.In(tx).Set("17", User{Login: "ada"})
	must(tx.Commit(ctx))

	check(client.Transact(ctx, func(tx *circlet.Transaction) error {
		user, err := users.In(tx).Get(ctx, "17")
		if err != nil {
			return err
		}
		logins.In(tx).Delete(user.Login).Create("countess", "17")
		user.Login = "countess"
		users.In(tx).Set("17", user)
		return nil
	}))

	var user circlet.Entry[User]
	var oldLogin circlet.Entry[string] // Stays the zero Entry, because the key has no value.
	check(client.Snapshot(ctx, users.Into("17", &user), logins.Into("ada", &oldLogin)))

	expect(t, user.Value, User{"countess"})
	expect(t, oldLogin, circlet.Entry[string]{})
	expectQuoted(t, "tx")
}

func TestTheMergeOfTheManualKeepsConcurrentWrites(t *testing.T) {
	client := direct
	for _, list := range []string{`["jam"]`, `["cake"]`} {
		must(client.Do(ctx, "PUT", "/v1/kv/hobbies/ada", nil, []byte(list)))
	}

	union := func(lists [][]string) []string {
		return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
	}
	hobbies := circlet.NewBucket(client, "hobbies", union)
	must(hobbies.Update(ctx, "ada", func(list []string) ([]string, error) { return append(list, "tea"), nil }))

	expect(t, must(hobbies.Get(ctx, "ada")), []string{"cake", "jam", "tea"})
	expectQuoted(t, "union")
}

// expectQuoted checks that this file has the block of the manual that begins by declaring this variable.
func expectQuoted(t *testing.T, variable string) {
	quoted := regexp.MustCompile("(?s)```go\n(" + variable + " := .*?)```").FindSubmatch(must(os.ReadFile("../../docs/reference/go.md")))[1]
	source := strings.ReplaceAll(string(must(os.ReadFile("manual_test.go"))), "\n\t", "\n")
	expect(t, strings.Contains(source, string(quoted)), true)
}
