package circlet

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Entry is a key's value and version. The zero Entry stands for a key without a value.
type Entry[T any] struct {
	Key     string
	Value   T
	ETag    string
	TTL     time.Duration // The time left, or 0 if the value never expires.
	headers fields        // The content type and metadata, which an update keeps.
}

// state is a key, or one of its siblings, as listings and watches describe it.
type state struct {
	Key, Context, ETag, ContentType, LastModified, ExpiresAt string
	Status, TTLSeconds, SiblingsOmitted                      int
	Meta                                                     fields
	Body                                                     []byte `json:"valueBase64"`
	Deleted                                                  bool
	Siblings                                                 []state
}

func stateOf(key string, in response) (s state, err error) {
	header := in.header.Get
	s = state{Key: key, Status: in.status, Body: in.body, Meta: fields{}}
	s.Context, s.ETag, s.ContentType = header("Circlet-Context"), header("Circlet-ETag"), header("Content-Type")
	// A missing header counts as 0.
	s.TTLSeconds, _ = strconv.Atoi(header("Circlet-TTL"))
	s.SiblingsOmitted, _ = strconv.Atoi(header("Circlet-Siblings-Omitted"))
	for name := range in.header {
		if short, ok := strings.CutPrefix(name, "Circlet-Meta-"); ok {
			for _, latin1 := range []byte(header(name)) {
				s.Meta[short] += string(rune(latin1))
			}
		}
	}
	if in.status == http.StatusMultipleChoices {
		err = parse(in.body, &s)
	}
	return s, err
}

// live returns the values, oldest first.
func (s state) live() []state {
	if s.Status == http.StatusOK {
		return []state{s}
	}
	live := slices.DeleteFunc(slices.Clone(s.Siblings), func(each state) bool { return each.Deleted })
	slices.SortStableFunc(live, func(a, b state) int { return strings.Compare(a.LastModified, b.LastModified) })
	return live
}

func resolve[T any](s state, merge func([]T) T) (Entry[T], error) {
	live := s.live()
	if len(live) == 0 {
		return Entry[T]{}, ErrNotFound
	}
	newest := live[len(live)-1]
	values, ttls := make([]T, len(live)), make([]int, len(live))
	for i, each := range live {
		if merge == nil && (len(live) < len(s.Siblings) || !bytes.Equal(each.Body, newest.Body)) {
			return Entry[T]{}, ErrConflict
		}
		if err := decode(each.Body, &values[i]); err != nil {
			return Entry[T]{}, err
		}
		ttls[i] = each.TTLSeconds
	}
	entry := Entry[T]{Key: s.Key, Value: values[0], ETag: s.ETag, headers: fields{"Content-Type": newest.ContentType}}
	if merge != nil && len(values) > 1 {
		entry.Value = merge(values)
	}
	if slices.Min(ttls) > 0 {
		entry.TTL = time.Duration(slices.Max(ttls)) * time.Second
	}
	for name, text := range newest.Meta {
		for _, latin1 := range text {
			entry.headers["Circlet-Meta-"+name] += string([]byte{byte(latin1)})
		}
	}
	return entry, nil
}

func decode[T any](body []byte, into *T) error {
	if raw, ok := any(into).(*[]byte); ok {
		*raw = body
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber() // An update must not round long numbers.
	if err := decoder.Decode(into); err != nil || !json.Valid(body) {
		return &Error{Code: "invalid_value", Detail: fmt.Sprintf("The stored value is not JSON for %v.", reflect.TypeFor[T]()), cause: err}
	}
	return nil
}

func encode[T any](value T) (contentType string, body []byte, err error) {
	if raw, ok := any(&value).(*[]byte); ok {
		return "application/octet-stream", *raw, nil
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(&value); err != nil {
		return "", nil, &Error{Code: "invalid_value", Detail: "The value cannot be stored as JSON.", cause: err}
	}
	return "application/json", bytes.TrimSpace(text.Bytes()), nil
}
