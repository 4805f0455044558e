package circlet_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"circlet"
)

type manyKeys interface {
	GetMany(context.Context, []string) (map[string]int, error)
	SetMany(context.Context, map[string]int, ...circlet.Option) error
	Set(context.Context, string, int, ...circlet.Option) error
	DeleteMany(context.Context, []string) error
	GetEntry(context.Context, string) (circlet.Entry[int], error)
}

func bothKinds(client *circlet.Client, bucket string) []manyKeys {
	return []manyKeys{circlet.NewBucket[int](client, bucket, nil), circlet.NewAtomic[int](client, bucket)}
}

func numbered(count int) (values map[string]int, names []string) {
	values = map[string]int{}
	for i := range count {
		values[fmt.Sprint(i)] = 1
	}
	return values, slices.Collect(maps.Keys(values))
}

func reply(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{"Circlet-Trace-Id": {"1"}}, Body: io.NopCloser(strings.NewReader(body))}
}

func errorsOf(err error) map[string]error {
	batch := &circlet.BatchError{}
	errors.As(err, &batch)
	return batch.Errors
}

// slowCoordinator takes five seconds for a batch, in which every key has the value 1.
func slowCoordinator(r *http.Request) (*http.Response, error) {
	var batch struct{ Operations []struct{ Op string } }
	if err := json.NewDecoder(r.Body).Decode(&batch); err != nil {
		return nil, err
	}
	time.Sleep(5 * time.Second)
	result := `{"status":204}`
	if batch.Operations[0].Op == "get" {
		result = `{"status":200,"context":"c","valueBase64":"MQ=="}`
	}
	return reply(200, `{"results":[`+strings.Join(slices.Repeat([]string{result}, len(batch.Operations)), ",")+`]}`), r.Context().Err()
}

func TestEachPartOfACallForManyKeysHasTheDefaultDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		values, names := numbered(5 * 256)
		for _, keys := range bothKinds(through(slowCoordinator), "b") {
			expect(t, keys.SetMany(ctx, values), nil)
			expect(t, must(keys.GetMany(ctx, names)), values)
			expect(t, keys.DeleteMany(ctx, names), nil)
		}
	})
}

func TestAnOutageEndsACallForManyKeysAfterOneDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		values, _ := numbered(5 * 256)
		down := through(func(*http.Request) (*http.Response, error) { return reply(429, ""), nil })
		began := time.Now()
		err := circlet.NewAtomic[int](down, "b").SetMany(ctx, values)
		expect(t, time.Since(began), 15*time.Second)
		expect(t, len(errorsOf(err)), len(values))
		expect(t, circlet.OutcomeUnknown(err), false)
	})
}

func TestAKeyKeepsTheDoubtOfItsBatchIfNoTimeIsLeftForARetry(t *testing.T) {
	client, short := cutOff(loseResponse)
	failures := errorsOf(circlet.NewBucket[int](client, t.Name(), nil).SetMany(short, map[string]int{"a": 1, "b": 2}))
	expect(t, codeOf(failures["a"]), "no_response")
	expect(t, circlet.OutcomeUnknown(failures["a"]), true)
	expect(t, errors.Is(failures["a"], context.Canceled), true)
}

func TestSetManyFailsForAKeyAsSetDoesAndStoresTheOthers(t *testing.T) {
	for _, keys := range bothKinds(direct, t.Name()) {
		for i, bad := range []string{"a\x00", "\xff", "..", ""} {
			err := keys.SetMany(ctx, map[string]int{"a": i, "b": i, bad: i})
			expect(t, slices.Collect(maps.Keys(errorsOf(err))), []string{bad})
			expect(t, codeOf(errorsOf(err)[bad]), "invalid_key")
			expect(t, err.Error(), "circlet: batch_failed: Some keys may have been changed. 1 of the keys could not be written. The first: "+errorsOf(err)[bad].Error())
			expect(t, must(keys.GetMany(ctx, []string{"a", "b"})), map[string]int{"a": i, "b": i})
		}
	}
}

func TestTheRetryOfABatchedPutWithLabelsIsTheSameWrite(t *testing.T) {
	var alone atomic.Int32
	client := through(func(r *http.Request) (*http.Response, error) {
		if r.Method == "POST" {
			return loseResponse(r)
		}
		if r.Header["circlet-retry"] != nil {
			alone.Add(1)
		}
		return forward(r)
	})
	meta := circlet.WithMeta(map[string]string{"City": " Zürich ", "none": "", "blank": " "})
	contentType := circlet.WithContentType("text/x-n ")
	for _, keys := range bothKinds(client, t.Name()) {
		expect(t, keys.SetMany(ctx, map[string]int{"a": 1, "b": 2}, meta, contentType), nil)
		expect(t, keys.Set(ctx, "single", 1, meta, contentType), nil)
		entry, single := must(keys.GetEntry(ctx, "a")), must(keys.GetEntry(ctx, "single"))
		expect(t, entry.Meta()["city"], "Zürich")
		expect(t, entry.Meta(), single.Meta())
		expect(t, entry.ContentType(), single.ContentType())
	}
	expect(t, alone.Load(), 4)
}

func TestManyKeysAreWrittenAlsoThroughAProxyThatRefusesBatches(t *testing.T) {
	client := through(func(r *http.Request) (*http.Response, error) {
		if r.Method == "POST" {
			return reply(405, ""), nil
		}
		return forward(r)
	})
	for i, keys := range bothKinds(client, t.Name()) {
		expect(t, keys.SetMany(ctx, map[string]int{"a": 1, "b": 2, "c": 3}), nil)
		expect(t, keys.DeleteMany(ctx, []string{"a", "b", "missing"}), nil)
		expect(t, must(bothKinds(direct, t.Name())[i].GetMany(ctx, []string{"a", "b", "c"})), map[string]int{"c": 3})
	}
}

func TestSetManyWaitsOnlyWithTheKeyWhoseTurnAnUpdateHas(t *testing.T) {
	batchIsDone, result := make(chan struct{}), make(chan error)
	keys := circlet.NewBucket[int](through(func(r *http.Request) (*http.Response, error) {
		if r.Method == "POST" {
			defer close(batchIsDone)
		}
		return forward(r)
	}), t.Name(), nil)
	must(keys.Update(ctx, "k", func(int) (int, error) {
		go func() { result <- keys.SetMany(ctx, map[string]int{"a": 2, "b": 2, "k": 2}) }()
		<-batchIsDone
		return 1, nil
	}))
	expect(t, <-result, nil)
	expect(t, must(keys.Get(ctx, "k")), 2)
}
