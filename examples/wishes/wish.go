// Adds a wish to a list over plain HTTP: GET it, merge any siblings, and PUT the result with the context of the GET.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
)

func call(method, context string, body []byte, expect ...int) (*http.Response, []byte) {
	req, err := http.NewRequest(method, "http://127.0.0.1:8080/v1/kv/wishes/alice", bytes.NewReader(body))
	check(err)
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Content-Type", "application/json")
	if context != "" {
		req.Header.Set("Circlet-Context", context)
	}
	res, err := http.DefaultClient.Do(req)
	check(err)
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	check(err)
	if !slices.Contains(expect, res.StatusCode) {
		log.Fatalf("%s", data)
	}
	return res, data
}

func main() {
	type sibling struct {
		Deleted     bool
		ValueBase64 []byte
	}
	var read struct{ Siblings []sibling }
	res, data := call("GET", "", nil, 200, 300, 404, 503, 504)
	// After a 503 or 504, start from an empty list. The PUT then adds a sibling, which a later GET merges.
	switch res.StatusCode {
	case 200:
		read.Siblings = []sibling{{ValueBase64: data}}
	case 300:
		check(json.Unmarshal(data, &read))
	}
	wishes := []string{"tent"}
	for _, s := range read.Siblings {
		var list []string
		if !s.Deleted {
			check(json.Unmarshal(s.ValueBase64, &list))
		}
		wishes = append(wishes, list...)
	}
	slices.Sort(wishes)
	body, err := json.Marshal(slices.Compact(wishes))
	check(err)
	call("PUT", res.Header.Get("Circlet-Context"), body, 204)
	fmt.Println(string(body))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
