package circlet_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"circlet"
	"circlet/circlettest"
)

var (
	cluster *circlettest.Cluster
	direct  *circlet.Client
	ctx     = context.Background()
)

func TestMain(m *testing.M) {
	cluster = must(circlettest.New())
	defer cluster.Close()
	direct = must(circlet.New(circlet.Config{URLs: []string{cluster.URL}}))
	// The examples find the cluster as an application does.
	os.Setenv("CIRCLET_URL", cluster.URL)
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func codeOf(err error) string {
	failure := &circlet.Error{}
	errors.As(err, &failure)
	return failure.Code
}

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

var forward = new(http.Transport).RoundTrip

func through(f transport) *circlet.Client {
	return must(circlet.New(circlet.Config{URLs: []string{cluster.URL}, Transport: f}))
}

// cutOff returns a client and a context that ends once f has handled a request.
func cutOff(f transport) (*circlet.Client, context.Context) {
	short, cancel := context.WithCancel(ctx)
	return through(func(r *http.Request) (*http.Response, error) {
		defer cancel()
		return f(r)
	}), short
}

func loseResponse(r *http.Request) (*http.Response, error) {
	must(forward(r)).Body.Close()
	return nil, io.ErrUnexpectedEOF
}

func TestPutIfReturnsAnEntryThatTheNextWriteCanExpect(t *testing.T) {
	keys := circlet.NewAtomic[int](direct, t.Name())
	first, ok, err := keys.PutIf(ctx, "k", circlet.Entry[int]{}, 1, circlet.WithTTL(time.Hour))
	expect(t, must(ok, err), true)
	expect(t, first.ETag, must(keys.GetEntry(ctx, "k")).ETag)
	expect(t, first.TTL.Round(time.Minute), time.Hour)
	expect(t, must(keys.CompareAndSet(ctx, "k", first, first.Value+1)), true)
	_, ok, err = keys.PutIf(ctx, "k", first, 3)
	expect(t, must(ok, err), false)
	expect(t, must(keys.Get(ctx, "k")), 2)
}

func TestACallWithAnUnknownOutcomeIsRepeatedByItsIdempotencyKey(t *testing.T) {
	options := []circlet.Option{circlet.WithTTL(time.Hour), circlet.WithIdempotencyKey("order-17")}
	client, short := cutOff(loseResponse)
	_, err := circlet.NewAtomic[int](client, t.Name()).Increment(short, "k", 1, options...)
	expect(t, circlet.OutcomeUnknown(err), true)
	counters := circlet.NewAtomic[int](direct, t.Name())
	must(counters.Increment(ctx, "k", 10))
	expect(t, must(counters.Increment(ctx, "k", 1, options[1], options[0])), 1)
	entry := must(counters.GetEntry(ctx, "k"))
	expect(t, entry.Value, 11)
	expect(t, entry.TTL.Round(time.Minute), time.Hour)
	_, err = counters.Increment(ctx, "k", 2, options...)
	expect(t, codeOf(err), "idempotency_mismatch")
}

func TestARefusedRepeatKeepsALateFirstCallFromBeingApplied(t *testing.T) {
	stock := circlet.NewAtomic[int](direct, t.Name())
	sell := func() error {
		_, err := stock.IncrementWithin(ctx, "tea", -1, 0, math.MaxInt64, circlet.WithIdempotencyKey("order-17"))
		return err
	}
	expect(t, codeOf(sell()), "out_of_range")
	must(stock.Increment(ctx, "tea", 5))
	expect(t, codeOf(sell()), "out_of_range")
}

func TestARepeatedSetOfAnOrdinaryKeySparesALaterValue(t *testing.T) {
	keys := circlet.NewBucket[string](direct, t.Name(), nil)
	once := circlet.WithIdempotencyKey("once")
	expect(t, errors.Join(keys.Set(ctx, "k", "first", once), keys.Set(ctx, "k", "later"), keys.Set(ctx, "k", "first", once)), nil)
	expect(t, must(keys.Get(ctx, "k")), "later")
}

func TestAnEntryWithOnlyARevisionExpectsThatRevision(t *testing.T) {
	keys := circlet.NewAtomic[int](direct, t.Name())
	at := circlet.Entry[int]{Revision: must(keys.Put(ctx, "k", 1)).Revision}
	check := func(key string) error {
		tx := direct.Transaction()
		keys.In(tx).Check(key, at)
		_, err := tx.Commit(ctx)
		return err
	}
	expect(t, must(keys.CompareAndSet(ctx, "missing", at, 2)), false)
	expect(t, codeOf(check("missing")), "precondition_failed")
	expect(t, check("k"), nil)
	expect(t, must(keys.CompareAndSet(ctx, "k", at, 2)), true)
	expect(t, must(keys.CompareAndDelete(ctx, "k", at)), false)

	cleared := must(keys.GetEntry(ctx, "k"))
	cleared.ETag = ""
	expect(t, must(keys.CompareAndSet(ctx, "copy", cleared, 2)), true)
}

func TestBadOptionsAreRefusedBeforeAnyRequest(t *testing.T) {
	client := through(func(*http.Request) (*http.Response, error) { panic("a request was sent") })
	keys, once := circlet.NewAtomic[int](client, "b"), circlet.WithIdempotencyKey("once")
	errs := map[string]error{}
	_, errs["atomic update"] = keys.Update(ctx, "k", nil, once)
	_, errs["ordinary update"] = circlet.NewBucket[int](client, "b", nil).Update(ctx, "k", nil, once)
	_, errs["lock"] = keys.Lock(ctx, "k", once)
	_, errs["CAFile"] = circlet.New(circlet.Config{Transport: transport(forward), CAFile: "ca.pem"})
	for _, name := range []string{"", "a b", "a\n", "ü", strings.Repeat("a", 129)} {
		errs["key "+name] = keys.Set(ctx, "k", 1, circlet.WithIdempotencyKey(name), circlet.KeepTTL())
	}
	for _, err := range keys.Keys(ctx, circlet.Range{Limit: -1}) {
		errs["limit"] = err
	}
	errs["two conditions"] = keys.Set(ctx, "k", 1, circlet.IfExists(), circlet.IfRevision(1))
	errs["empty ETag"] = keys.Set(ctx, "k", 1, circlet.IfMatch(""))
	errs["metadata"] = keys.Set(ctx, "k", 1, circlet.WithMeta(map[string]string{"a": "two\nlines"}))
	_, errs["condition of an update"] = keys.Update(ctx, "k", nil, circlet.IfExists())
	_, errs["path"] = client.Do(ctx, "GET", "v1/usage", nil, nil)
	errs["another client"] = client.Snapshot(ctx, circlet.NewAtomic[int](direct, "b").Into("k", nil))
	errs["commit in Transact"] = client.Transact(ctx, func(tx *circlet.Transaction) error {
		keys.In(tx).Set("k", 1)
		_, err := tx.Commit(ctx)
		return err
	})
	expect(t, len(errs), 17)
	for name, err := range errs {
		expect(t, name+": "+codeOf(err), name+": invalid_parameter")
	}
}

func TestALimitEndsAListingAndShrinksItsPage(t *testing.T) {
	var limits []string
	keys := circlet.NewAtomic[int](through(func(r *http.Request) (*http.Response, error) {
		limits = append(limits, r.URL.Query()["limit"]...)
		return forward(r)
	}), t.Name())
	for i, key := range []string{"a", "b", "c"} {
		expect(t, keys.Set(ctx, key, i), nil)
	}
	var listed []string
	for key, err := range keys.Keys(ctx, circlet.Range{Limit: 2, Reverse: true}) {
		listed = append(listed, must(key, err))
	}
	for entry, err := range keys.Entries(ctx, circlet.Range{Limit: 1}) {
		listed = append(listed, must(entry, err).Key)
	}
	expect(t, listed, []string{"c", "b", "a"})
	expect(t, limits, []string{"2", "1"})
}

func TestGetManyBatchesOrdinaryKeysAndMergesSiblings(t *testing.T) {
	var requests atomic.Int32
	client := through(func(r *http.Request) (*http.Response, error) {
		requests.Add(1)
		return forward(r)
	})
	for _, key := range []string{"0", "299", "299"} {
		must(forward(must(http.NewRequest("PUT", cluster.URL+"/v1/kv/many/"+key, strings.NewReader("1"))))).Body.Close()
	}
	names := []string{"0"}
	for i := range 300 {
		names = append(names, fmt.Sprint(i))
	}
	keys := circlet.NewBucket(client, "many", func(values []int) int { return len(values) })
	expect(t, must(keys.GetMany(ctx, names)), map[string]int{"0": 1, "299": 2})
	expect(t, requests.Load(), 2)
	expect(t, must(keys.GetMany(ctx, nil)), map[string]int{})
}

func TestGetManyReturnsTheValuesBesideTheErrorOfEachKey(t *testing.T) {
	ordinary, atomics := circlet.NewBucket[any](direct, t.Name(), nil), circlet.NewAtomic[any](direct, t.Name())
	for key, value := range map[string]any{"good": 1, "secret": "text", "\uFFFD": 2} {
		expect(t, errors.Join(ordinary.Set(ctx, key, value), atomics.Set(ctx, key, value)), nil)
	}
	for _, getMany := range []func(context.Context, []string) (map[string]int, error){
		circlet.NewBucket[int](direct, t.Name(), nil).GetMany,
		circlet.NewAtomic[int](direct, t.Name()).GetMany,
	} {
		for _, bad := range []string{"..", "\xff"} {
			values, err := getMany(ctx, []string{"good", "missing", "secret", bad})
			expect(t, values, map[string]int{"good": 1})
			var batch *circlet.BatchError
			expect(t, errors.As(err, &batch), true)
			expect(t, len(batch.Errors), 2)
			expect(t, codeOf(batch.Errors["secret"]), "invalid_value")
			expect(t, codeOf(batch.Errors[bad]), "invalid_key")
			expect(t, strings.Contains(err.Error(), "secret"), false)
		}
	}
}

func TestAFailedBatchIsNeitherMissingKeysNorAnUnknownWrite(t *testing.T) {
	client, short := cutOff(loseResponse)
	_, err := circlet.NewBucket[int](client, "b", nil).GetMany(short, []string{"k"})
	expect(t, codeOf(err), "no_response")
	expect(t, circlet.OutcomeUnknown(err), false)
}

func TestAPatchAppliesAllOperationsOrNone(t *testing.T) {
	posts := circlet.NewAtomic[[]byte](direct, t.Name())
	likes, tags, title := circlet.Path{"likes"}, circlet.Path{"tags"}, circlet.Path{"head", "title"}
	first := []circlet.Operation{tags.Add("b", "a"), likes.Increment(2), title.Set(nil), circlet.Path{"draft"}.Set(true)}
	expect(t, must(posts.Patch(ctx, "k", first)), 2)
	expect(t, must(posts.Patch(ctx, "k", []circlet.Operation{tags.Remove("b"), circlet.Path{"draft"}.Unset()})), 0)
	_, err := posts.Patch(ctx, "k", []circlet.Operation{title.Set("Hello"), likes.IncrementWithin(1, 0, 2)})
	expect(t, errors.Is(err, circlet.ErrOutOfRange), true)
	stored := must(circlet.NewAtomic[any](direct, t.Name()).Get(ctx, "k"))
	expect(t, fmt.Sprint(stored), "map[head:map[title:<nil>] likes:2 tags:[a]]")
}

func TestAPatchCreatesAValueForATypeThatRequiresNoFields(t *testing.T) {
	type Post struct {
		Title string
		Likes int
	}
	posts, tags := circlet.NewAtomic[Post](direct, t.Name()), circlet.NewAtomic[[]string](direct, t.Name())
	must(posts.Patch(ctx, "post", []circlet.Operation{circlet.Path{"Likes"}.Increment(1)}))
	must(tags.Patch(ctx, "tags", []circlet.Operation{circlet.Path{}.Add("new")}))
	expect(t, must(posts.Get(ctx, "post")), Post{Likes: 1})
	expect(t, must(tags.Get(ctx, "tags")), []string{"new"})
}

func TestTheCoordinatorContinuesTheTraceOfTheContext(t *testing.T) {
	type traceKey struct{}
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	var sent []string
	var joined string
	client := must(circlet.New(circlet.Config{
		URLs: []string{cluster.URL},
		Traceparent: func(ctx context.Context) string {
			parent, _ := ctx.Value(traceKey{}).(string)
			return parent
		},
		Transport: transport(func(r *http.Request) (*http.Response, error) {
			in := must(forward(r))
			sent, joined = append(sent, r.Header.Values("Traceparent")...), in.Header.Get("Circlet-Trace-Id")
			return in, nil
		}),
	}))
	keys, parent := circlet.NewAtomic[int](client, t.Name()), "00-"+id+"-00f067aa0ba902b7-01"
	expect(t, errors.Join(keys.Set(ctx, "k", 1), keys.Set(context.WithValue(ctx, traceKey{}, parent), "k", 2)), nil)
	expect(t, sent, []string{parent})
	expect(t, joined, id)
}

func TestACallOutlastsMoreThanSixFailures(t *testing.T) {
	failures := 0
	// Several URLs save most of the pauses.
	client := must(circlet.New(circlet.Config{
		URLs: strings.Fields(strings.Repeat(cluster.URL+" ", 6)),
		Transport: transport(func(r *http.Request) (*http.Response, error) {
			if failures++; failures <= 6 {
				return loseResponse(r)
			}
			return forward(r)
		}),
	}))
	expect(t, must(circlet.NewAtomic[int](client, t.Name()).Increment(ctx, "k", 1)), 1)
}

func TestOutcomesStayRightWithATransportOfTheCaller(t *testing.T) {
	noDial := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }}
	for name, each := range map[string]struct {
		transport transport
		unknown   bool
	}{
		"cannot connect":        {noDial.RoundTrip, false},
		"hides its connections": {func(r *http.Request) (*http.Response, error) { return loseResponse(r.WithContext(ctx)) }, true},
		"names the URL": {func(r *http.Request) (*http.Response, error) {
			return nil, &url.Error{URL: r.URL.String(), Err: io.EOF}
		}, true},
	} {
		client, short := cutOff(each.transport)
		err := circlet.NewAtomic[int](client, t.Name()).Set(short, "secret", 1)
		if err == nil || circlet.OutcomeUnknown(err) != each.unknown || strings.Contains(err.Error(), "secret") {
			t.Errorf("a transport that %s: %v", name, err)
		}
	}
}

func TestARefusalOfATransportsOwnRepeatHasAnUnknownOutcome(t *testing.T) {
	client := through(func(r *http.Request) (*http.Response, error) {
		must(forward(r)).Body.Close()
		again := r.Clone(r.Context())
		again.Body = must(r.GetBody())
		again.Header.Set("Circlet-TTL", "refused")
		return forward(again)
	})
	err := circlet.NewAtomic[int](client, t.Name()).Set(ctx, "k", 1)
	expect(t, codeOf(err), "invalid_parameter")
	expect(t, circlet.OutcomeUnknown(err), true)
}

func TestACounterAtItsBoundSaysWhenItExpires(t *testing.T) {
	counters := circlet.NewAtomic[int](direct, t.Name())
	must(counters.IncrementWithin(ctx, "k", 1, 0, 1, circlet.WithTTL(time.Hour)))
	_, err := counters.IncrementWithin(ctx, "k", 1, 0, 1)
	var failure *circlet.Error
	if !errors.As(err, &failure) || failure.TTL < 50*time.Minute {
		t.Fatal(err)
	}
}

func TestEveryComparisonRefusesAnETagThatMatchesAnyVersion(t *testing.T) {
	keys := circlet.NewAtomic[int](direct, t.Name())
	must(keys.Increment(ctx, "k", 1))
	read := must(keys.GetEntry(ctx, "k"))
	for _, etag := range []string{"*", `"a", ` + read.ETag, fmt.Sprint("revision=", read.Revision)} {
		fromForm, errs := circlet.Entry[int]{ETag: etag}, make([]error, 5)
		_, _, errs[0] = keys.PutIf(ctx, "k", fromForm, 2)
		_, errs[1] = keys.CompareAndSet(ctx, "k", fromForm, 2)
		_, errs[2] = keys.CompareAndDelete(ctx, "k", fromForm)
		errs[3] = keys.Set(ctx, "k", 2, circlet.IfMatch(etag))
		errs[4] = direct.Transact(ctx, func(tx *circlet.Transaction) error {
			keys.In(tx).Check("k", fromForm).Delete("k")
			return nil
		})
		for _, err := range errs {
			expect(t, codeOf(err), "invalid_parameter")
		}
	}
	expect(t, must(keys.Get(ctx, "k")), 1)
}

func TestAContextOfItsOwnLeavesTimeForAFallback(t *testing.T) {
	closed := must(net.Listen("tcp", "127.0.0.1:0"))
	expect(t, closed.Close(), nil)
	client := must(circlet.New(circlet.Config{URLs: []string{"http://" + closed.Addr().String()}}))
	job, cancelJob := context.WithTimeout(ctx, time.Minute)
	defer cancelJob()
	call, cancel := context.WithTimeout(job, 200*time.Millisecond)
	defer cancel()
	_, err := circlet.NewAtomic[int](client, "prices").Get(call, "tea")
	expect(t, codeOf(err), "unreachable")
	expect(t, job.Err(), nil)
}

func TestTheLastTokenStaysWhileItsFileIsEmpty(t *testing.T) {
	file := t.TempDir() + "/secret"
	t.Setenv("CIRCLET_TOKEN_FILE", file)
	var sent []string
	keys := circlet.NewAtomic[int](through(func(r *http.Request) (*http.Response, error) {
		sent = append(sent, r.Header.Get("Authorization"))
		return forward(r)
	}), t.Name())
	short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	_, err := keys.GetEntry(short, "k")
	expect(t, errors.Is(err, os.ErrNotExist), true)
	expect(t, strings.Contains(err.Error(), "secret"), false)
	for _, content := range []string{"old", "", "new\n"} {
		must(0, os.WriteFile(file, []byte(content), 0o600))
		must(keys.Put(ctx, "k", 1))
	}
	expect(t, sent, []string{"Bearer old", "Bearer old", "Bearer new"})
}

func TestARequestIsRetriedIfTheTokenFileWasStillEmpty(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	must(0, os.WriteFile(file, nil, 0o600))
	t.Setenv("CIRCLET_TOKEN_FILE", file)
	keys := circlet.NewAtomic[int](through(func(r *http.Request) (*http.Response, error) {
		if r.Header.Get("Authorization") != "" {
			return forward(r)
		}
		must(0, os.WriteFile(file, []byte("token"), 0o600))
		body := strings.NewReader(`{"type":"urn:circlet:problem:unauthorized","code":"unauthorized","status":401}`)
		return &http.Response{StatusCode: http.StatusUnauthorized, Body: io.NopCloser(body)}, nil
	}), t.Name())
	_, err := keys.Put(ctx, "k", 1)
	expect(t, err, nil)
}
