package circlet

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"strings"
	"sync"
)

const (
	batchWritesMax = 64        // A coordinator runs so many at once. Further ones would spend their timeout waiting.
	batchBytesMax  = 512 << 10 // Of the values. In base64, they stay below the 1 MiB that nginx admits by default.
)

// batchedWrites writes many keys with the results of single calls, at the cost of a few requests.
// A batch holds only the first attempt at each write. Whatever it has not confirmed is then sent alone under the same
// number, so that it is applied once, and is retried and refused as in a single call.
type batchedWrites struct {
	client       *Client
	kind, bucket string
	// requestsOf returns the write of each key, or nil if it needs none. A key that it leaves out gets a single call.
	requestsOf func(context.Context, []string) map[string]*request
	singleCall func(context.Context, string) error
}

// keyWrite is the write of one key, which has its number and has passed the key's gates.
type keyWrite struct {
	*request
	release func()
	isDone  bool
	failure error // Of the attempt in a batch.
}

// run returns the error of each key, in order.
func (b batchedWrites) run(ctx context.Context, keys []string) []error {
	if len(keys) == 1 {
		return []error{b.singleCall(ctx, keys[0])}
	}
	var admitted []string
	leave := map[string]func(){}
	for _, key := range keys {
		if leaveGates, ok := b.enter(key); ok {
			admitted, leave[key] = append(admitted, key), sync.OnceFunc(leaveGates)
			defer leave[key]()
		}
	}
	requests := b.requestsOf(ctx, admitted)
	writes := map[string]*keyWrite{}
	var inOrder []*keyWrite
	for _, key := range admitted {
		r := requests[key]
		if r == nil {
			leave[key]()
			continue
		}
		identity, done := numberWrite(r.path())
		r.headers = with(r.headers, identity)
		writes[key] = &keyWrite{request: r, release: func() { done(); leave[key]() }}
		inOrder = append(inOrder, writes[key])
	}
	batches := batchesOf(inOrder)
	inParallel(len(batches), func(i int) { b.send(ctx, batches[i]) })
	errs := make([]error, len(keys))
	inParallel(len(keys), func(i int) {
		if _, ok := requests[keys[i]]; !ok {
			errs[i] = b.singleCall(ctx, keys[i])
		} else if w := writes[keys[i]]; w != nil && !w.isDone {
			errs[i] = b.sendAlone(ctx, w)
		}
	})
	return errs
}

// enter passes the gates of a single call. It does not wait, because the caller holds those of other keys.
func (b batchedWrites) enter(key string) (leave func(), ok bool) {
	// JSON would turn a name that is not UTF-8 into another name.
	if (keyName{b.bucket, key}).validate() != nil {
		return nil, false
	}
	path := request{route: b.kind, names: []string{b.bucket, key}}.path()
	leaveWriters, ok := b.client.gates.try(path, writersMax)
	if !ok || b.kind == "atomic" {
		return leaveWriters, ok
	}
	leaveTurn, ok := b.client.gates.try(path, 1)
	if !ok {
		leaveWriters()
		return nil, false
	}
	return func() { leaveWriters(); leaveTurn() }, true
}

// batchesOf leaves out a write that would be the only one of its batch.
func batchesOf(writes []*keyWrite) (batches [][]*keyWrite) {
	for len(writes) > 0 {
		count, size := 1, len(writes[0].body)
		for count < min(len(writes), batchWritesMax) && size+len(writes[count].body) <= batchBytesMax {
			count, size = count+1, size+len(writes[count].body)
		}
		if count > 1 {
			batches = append(batches, writes[:count])
		}
		writes = writes[count:]
	}
	return batches
}

// send makes one attempt at the writes, and records the result of each.
func (b batchedWrites) send(ctx context.Context, writes []*keyWrite) {
	var operations []writeOperation
	for _, w := range writes {
		operations = append(operations, operationOf(*w.request))
	}
	r := request{method: "POST", route: "batch", query: with(writes[0].query, fields{"replace": ""})}
	r.holdsReplace, r.isFinal = operations[0].Replace, func(*Error) bool { return true }
	in, err := b.client.call(ctx, r.withJSON("operations", operations))
	batch, err := resultsOf[struct {
		Status  int
		Warning string
		Problem json.RawMessage
	}](in, err, len(writes))
	for i, w := range writes {
		if err != nil {
			w.failure = err
		} else if result := batch.Results[i]; result.Status != http.StatusNoContent {
			w.failure = problemError(result.Status, result.Problem)
		} else {
			w.isDone = true
			w.release()
			b.client.logWarning(result.Warning, b.bucket)
		}
	}
}

func (b batchedWrites) sendAlone(ctx context.Context, w *keyWrite) error {
	defer w.release()
	isInDoubt := OutcomeUnknown(w.failure)
	if isInDoubt && (b.kind == "atomic" || w.query["replace"] != "") {
		w.headers["Circlet-Retry"] = "true"
	}
	in, err := b.client.call(ctx, *w.request)
	b.client.logWarning(in.header.Get("Circlet-Warning"), b.bucket)
	failure := details(err)
	// Nothing was sent, so only the batch tells what became of the write.
	if failure.Code == "deadline_exceeded" && w.failure != nil {
		ofBatch := *details(w.failure)
		ofBatch.cause = errors.Join(ofBatch.cause, failure.cause)
		return &ofBatch
	}
	failure.OutcomeUnknown = failure.OutcomeUnknown || isInDoubt && in.header.Get("Circlet-Final") != "true"
	return err
}

// writeOperation is a put or a delete in a batch.
type writeOperation struct {
	Op             string      `json:"op"`
	Bucket         string      `json:"bucket"`
	Key            string      `json:"key"`
	Atomic         bool        `json:"atomic,omitempty"`
	Context        string      `json:"context,omitempty"`
	IdempotencyKey string      `json:"idempotencyKey"`
	Sequence       json.Number `json:"sequence"`
	ValueBase64    *string     `json:"valueBase64,omitempty"`
	ContentType    string      `json:"contentType,omitempty"`
	Meta           fields      `json:"meta,omitempty"`
	TTLSeconds     json.Number `json:"ttlSeconds,omitempty"`
	KeepTTL        bool        `json:"keepTtl,omitempty"`
	Replace        bool        `json:"replace,omitempty"`
}

// operationOf returns the same write as the request, so that each can be the retry of the other.
func operationOf(r request) writeOperation {
	o := writeOperation{Op: "delete", Bucket: r.names[0], Key: r.names[1], Atomic: r.route == "atomic", Context: r.headers["Circlet-Context"]}
	o.IdempotencyKey, o.Sequence = r.headers["Idempotency-Key"], json.Number(r.headers["Circlet-Sequence"])
	if r.method == "DELETE" {
		return o
	}
	seconds, keeps := Option{ttl: r.headers["Circlet-TTL"]}.lifetime()
	o.Op, o.ValueBase64, o.Replace = "put", new(base64.StdEncoding.EncodeToString(r.body)), r.query["replace"] != ""
	o.TTLSeconds, o.KeepTTL = json.Number(seconds), keeps
	// A request leaves out an empty header, and loses the spaces around the others.
	o.ContentType, o.Meta = strings.Trim(fromLatin1(r.headers["Content-Type"]), " "), metaOf(r.headers)
	maps.DeleteFunc(o.Meta, func(_, text string) bool { return text == "" })
	for name, text := range o.Meta {
		o.Meta[name] = strings.Trim(text, " ")
	}
	return o
}
