package circlet

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// Error is a failed call. Its message holds no key, value or token.
type Error struct {
	Code    string // A problem code of the HTTP API, or one of the client's own.
	Detail  string
	Reason  string
	Status  int
	TraceID string
	// TTL is the time until a counter expires, after [ErrOutOfRange]. It is 0 if the counter never does.
	TTL time.Duration `json:"-"`
	// Holder says who was in the way, after [ErrLockHeld]. It is nil if the lock was changing hands.
	Holder *Holder `json:",omitempty"`
	// Transient says that the cause may pass.
	Transient bool
	// OutcomeUnknown says that the write may have been applied, or may still be.
	OutcomeUnknown bool

	ownersDown bool // Each owner of the key is down, or is among those that replied.
	got        int  // How many replied.
	operation  *int // The index of the operation that failed.
	cause      error
}

// These errors are for [errors.Is], which compares the codes.
var (
	ErrNotFound   = &Error{Code: "not_found", Detail: "The key has no value."}
	ErrConflict   = &Error{Code: "conflict", Detail: "The key has concurrent writes. Pass a merge that keeps the changes of every value, overwrite them all with Set, or use atomic keys, which never conflict. Keeping only the newest value loses updates."}
	ErrOutOfRange = &Error{Code: "out_of_range", Detail: "The counter would pass its bound."}
	ErrLockHeld   = &Error{Code: "lock_held", Detail: "The lock has another owner."}
	ErrLockLost   = &Error{Code: "lock_lost", Detail: "The lease may have ended."}

	ErrPreconditionFailed = &Error{Code: "precondition_failed", Detail: "The key is not as the condition expects."}
)

// ErrUnchanged is for the function of Update to return. Update then writes nothing, and returns the present value and no error.
var ErrUnchanged = errors.New("circlet: unchanged")

func (e *Error) Error() string {
	head := "circlet: " + e.Code + ": "
	switch {
	case !e.OutcomeUnknown:
		return head + e.Detail
	case e.Code == "batch_failed": // Its detail ends with the error of one key, which has an outcome of its own.
		return head + "Some keys may have been changed. " + e.Detail
	}
	return head + e.Detail + " The write may have been applied."
}

func (e *Error) Unwrap() error { return e.cause }

func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Code == e.Code
}

// OutcomeUnknown reports whether a failed write may have been applied, or may still be.
func OutcomeUnknown(err error) bool { return details(err).OutcomeUnknown }

// details returns the zero Error for nil and for errors of other packages.
func details(err error) *Error {
	found := &Error{}
	errors.As(err, &found)
	return found
}

func invalid(detail string) error { return &Error{Code: "invalid_parameter", Detail: detail} }

func transient(code string, cause error) *Error {
	return &Error{Code: code, Detail: cause.Error() + ".", Transient: true, cause: cause}
}

// problemError reads an error response, which may be a proxy's.
func problemError(status int, body []byte) *Error {
	var problem struct {
		Error
		Type, Outcome   string
		OwnersDown      bool
		Operation       *int
		Got, TTLSeconds int
	}
	if json.Unmarshal(body, &problem) != nil || !strings.HasPrefix(problem.Type, "urn:circlet:problem:") {
		detail := fmt.Sprintf("A proxy or another server responded with status %d, not a coordinator.", status)
		return &Error{Code: "unexpected_response", Detail: detail, Status: status, Transient: true, OutcomeUnknown: status/100 != 4}
	}
	e := &problem.Error
	e.Transient = e.Status == http.StatusRequestTimeout || e.Status == http.StatusTooManyRequests || e.Status >= 500
	e.OutcomeUnknown = problem.Outcome == "unknown"
	e.TTL = time.Duration(problem.TTLSeconds) * time.Second
	e.ownersDown, e.got, e.operation = problem.OwnersDown, problem.Got, problem.Operation
	if e.Code == ErrLockHeld.Code {
		e.Detail = ErrLockHeld.Detail // The coordinator's advice is for HTTP callers.
	}
	if e.Reason == "no_route" {
		e.Code = e.Reason // A wrong URL must not match ErrNotFound.
		e.Detail = "The server has no such route. Give the coordinator's URL without /v1, and check its release."
	}
	return e
}

func parse(body []byte, into any) error {
	if err := json.Unmarshal(body, into); err != nil {
		return &Error{Code: "unexpected_response", Detail: "The response is malformed.", Transient: true, OutcomeUnknown: true, cause: err}
	}
	return nil
}
