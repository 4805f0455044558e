package circlet

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Option changes a write or a lock.
type Option struct {
	kinds                                       optionKinds
	ttl, idempotencyKey, contentType, lockValue string
	ifMatch, ifNoneMatch                        string
	meta                                        *fields // A map would make options incomparable.
	err                                         error
}

type optionKinds int

const (
	ttlOption optionKinds = 1 << iota
	identityOption
	conditionOption
	labelOption
	lockValueOption
	putOptions = ttlOption | identityOption | conditionOption | labelOption
)

// WithTTL sets a value's lifetime or a lock's lease, rounded up to seconds. With 0, a value never expires.
func WithTTL(ttl time.Duration) Option {
	if ttl > 0 && ttl < time.Millisecond {
		return Option{err: invalid(fmt.Sprintf("A TTL of %v is too short. For seconds, multiply it by time.Second.", ttl))}
	}
	return Option{kinds: ttlOption, ttl: seconds(ttl)}
}

// KeepTTL makes the new value expire when the present one does.
func KeepTTL() Option { return Option{kinds: ttlOption, ttl: "keep"} }

// KeepTTLOr is like KeepTTL, but gives this lifetime to a key that is new or has no expiry.
func KeepTTLOr(ttl time.Duration) Option {
	o := WithTTL(ttl)
	o.ttl = "keep, " + o.ttl
	return o
}

// WithIdempotencyKey makes all calls with this name and the same arguments one write, also from other processes.
// An atomic key remembers the name and the result for ten minutes, and an ordinary key the name for a day.
// Update and locks refuse it.
func WithIdempotencyKey(name string) Option {
	if name == "" || len(name) > 128 || strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' }) {
		return Option{err: invalid("An idempotency key must have 1 to 128 visible ASCII characters.")}
	}
	return Option{kinds: identityOption, idempotencyKey: name}
}

// IfExists makes the write of an atomic key fail with [ErrPreconditionFailed] unless the key has a value.
func IfExists() Option { return Option{kinds: conditionOption, ifMatch: "*"} }

// IfAbsent is like IfExists, but the key must have no value.
func IfAbsent() Option { return Option{kinds: conditionOption, ifNoneMatch: "*"} }

// IfRevision is like IfExists, but the value must have this revision.
func IfRevision(revision uint64) Option {
	return Option{kinds: conditionOption, ifMatch: fmt.Sprint("revision=", revision)}
}

// IfMatch is like IfExists, but the value must have this ETag.
func IfMatch(etag string) Option {
	// A form's "*" or list of tags would pass for any version.
	if !strings.Contains(etag, `"`) || strings.ContainsAny(etag, "*,") || strings.ContainsFunc(etag, unicode.IsControl) {
		return Option{err: invalid("The ETag must be that of one entry.")}
	}
	return Option{kinds: conditionOption, ifMatch: etag}
}

// WithContentType stores the value with this content type.
func WithContentType(contentType string) Option {
	header, err := toLatin1(contentType)
	return Option{kinds: labelOption, contentType: header, err: err}
}

var metaName = regexp.MustCompile(`^[\w.-]+$`)

// WithMeta stores the value with this metadata. Names are stored in lower case, and empty texts are left out.
func WithMeta(meta map[string]string) Option {
	headers := fields{}
	for name, text := range meta {
		header, err := toLatin1(text)
		if !metaName.MatchString(name) {
			err = invalid("A name of metadata consists of ASCII letters, digits, dots, dashes and underscores.")
		}
		if err != nil {
			return Option{err: err}
		}
		headers[metaPrefix+strings.ToLower(name)] = header
	}
	return Option{kinds: labelOption, meta: &headers}
}

// WithLockValue tells others who holds the lock, for example by an address.
func WithLockValue(value string) Option {
	if len(value) > lockValueMax || !utf8.ValidString(value) {
		return Option{err: invalid(fmt.Sprintf("A lock's value has up to %d bytes of UTF-8.", lockValueMax))}
	}
	var escaped []byte
	for _, b := range []byte(value) {
		if b == '%' || b < '!' || b > '~' {
			escaped = fmt.Appendf(escaped, "%%%02X", b)
		} else {
			escaped = append(escaped, b)
		}
	}
	return Option{kinds: lockValueOption, lockValue: string(escaped)}
}

// combined lets the last option of each kind win. It refuses other kinds than those allowed, which the call would ignore.
func combined(allowed optionKinds, options ...Option) (all Option) {
	for _, o := range options {
		if all.kinds&o.kinds&conditionOption != 0 {
			o.err = invalid("A write takes only one condition.")
		}
		all = Option{
			kinds:          all.kinds | o.kinds,
			ttl:            cmp.Or(o.ttl, all.ttl),
			idempotencyKey: cmp.Or(o.idempotencyKey, all.idempotencyKey),
			contentType:    cmp.Or(o.contentType, all.contentType),
			lockValue:      cmp.Or(o.lockValue, all.lockValue),
			ifMatch:        cmp.Or(o.ifMatch, all.ifMatch),
			ifNoneMatch:    cmp.Or(o.ifNoneMatch, all.ifNoneMatch),
			meta:           cmp.Or(o.meta, all.meta),
			err:            cmp.Or(all.err, o.err),
		}
	}
	for bit, name := range []string{"TTL", "idempotency key", "condition", "content type or metadata", "lock value"} {
		if all.err == nil && (all.kinds&^allowed)&(1<<bit) != 0 {
			all.err = invalid("This call takes no " + name + ".")
		}
	}
	return all
}

// ofUpdate refuses an idempotency key, because a repeated update would send another request.
func ofUpdate(options []Option) Option {
	all := combined(ttlOption|labelOption, options...)
	if all.idempotencyKey != "" {
		all.err = invalid("Update takes no idempotency key. To repeat an update safely, record its id in the value.")
	}
	return all
}

// labels returns the content type and metadata of a new value: those of the options, or else the kept ones.
func (o Option) labels(contentType string, kept fields) fields {
	contentType = cmp.Or(o.contentType, kept["Content-Type"], contentType)
	return with(*cmp.Or(o.meta, &kept), fields{"Content-Type": contentType})
}

// lifetime returns the seconds of the TTL, if it names any, and whether it keeps a present expiry.
func (o Option) lifetime() (seconds string, keeps bool) {
	rest, keeps := strings.CutPrefix(o.ttl, "keep")
	return strings.TrimPrefix(rest, ", "), keeps
}

// seconds rounds away from 0, which would mean for ever.
func seconds(d time.Duration) string {
	return fmt.Sprint(int64(math.Copysign(math.Ceil(d.Abs().Seconds()), float64(d))))
}
