package admin

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

// Bytes that the body of a request may have.
const (
	strangerBytesMax = 16 << 10 // while nobody knows whose it is: a name, passwords, a token
	plainBytesMax    = 64 << 10 // of a call that takes no list
	bodyBytesMax     = 1 << 20  // of one that does
)

// bodies bounds what requests carry. Decoded JSON takes many times its size, so a caller's large bodies are read and served one
// after the other.
type bodies struct {
	lists *http.ServeMux // matches the calls that take lists
	turns *turns         // by caller
}

func newBodies(all []*calls.Spec) bodies {
	b := bodies{lists: http.NewServeMux(), turns: new(turns)}
	for _, r := range all {
		if r.Body != nil && hasList(r.Body) {
			b.lists.Handle(r.Method+" "+calls.Root+r.Path, http.NotFoundHandler())
		}
	}
	return b
}

func hasList(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer:
		return hasList(t.Elem())
	case reflect.Struct:
		return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return f.IsExported() && hasList(f.Type) })
	}
	return t.Kind() == reflect.Slice || t.Kind() == reflect.Map
}

func (b bodies) limit(r *http.Request, caller auth.Caller) int64 {
	if !caller.Known() {
		return strangerBytesMax
	}
	if _, pattern := b.lists.Handler(r); pattern == "" {
		return plainBytesMax
	}
	return bodyBytesMax
}

// take reads the body of a request when it is its turn; unless it fails, done is to be called after the answer.
func (b bodies) take(w http.ResponseWriter, r *http.Request, caller auth.Caller) (done func(), err error) {
	most, done := b.limit(r, caller), func() {}
	if most > plainBytesMax && (r.ContentLength < 0 || r.ContentLength > plainBytesMax) {
		if done, err = b.turns.take(r.Context(), caller.Via+" "+caller.Name); err != nil {
			return nil, err
		}
	}
	if err := takeBody(w, r, most); err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// entriesMax is how many fields and entries of lists a body may have. What decoding costs goes by them, not by bytes.
const entriesMax = 16384

// checkEntries counts the commas of a JSON body that stand outside of strings.
func checkEntries(body []byte) error {
	entries, inString := 1, false
	for i := 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case c == ',' && !inString:
			if entries++; entries > entriesMax {
				return fmt.Errorf("%w: the body has more than %d fields and entries of lists", api.ErrTooLarge, entriesMax)
			}
		}
	}
	return nil
}
