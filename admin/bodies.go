package admin

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

// Size limits for request bodies.
const (
	anonymousBytesMax = 16 << 10 // unauthenticated requests, which carry only a name, passwords or a token
	plainBytesMax     = 64 << 10 // calls that take no list
	bodyBytesMax      = 1 << 20  // calls that take a list
)

// uploadLanes is the number of uploads of one caller that may be in memory together.
const uploadLanes = 16

// bodyLimiter limits the size of request bodies. Decoded JSON takes many times the size of its
// text, so each caller's large requests are read and served one at a time. Uploads of disk data are
// not decoded, and a few of them run together.
type bodyLimiter struct {
	lists   *http.ServeMux // matches the calls that take lists
	uploads *http.ServeMux // matches the calls whose body is disk data
	streams *http.ServeMux // matches the calls whose body is not read into memory; they are for admins
	turns   *keyedMutex    // by caller, and for uploads by lane
	lane    *atomic.Uint32 // of the latest upload
}

func newBodyLimiter(all []*calls.Spec) bodyLimiter {
	b := bodyLimiter{
		lists:   http.NewServeMux(),
		uploads: http.NewServeMux(),
		streams: http.NewServeMux(),
		turns:   new(keyedMutex),
		lane:    new(atomic.Uint32),
	}

	for _, r := range all {
		if r.Body != nil && hasList(r.Body) {
			b.lists.Handle(r.Method+" "+calls.Root+r.Path, http.NotFoundHandler())
		}
		if r.Streamed {
			b.streams.Handle(r.Method+" "+calls.Root+r.Path, http.NotFoundHandler())
		} else if r.Upload {
			b.uploads.Handle(r.Method+" "+calls.Root+r.Path, http.NotFoundHandler())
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

func (b bodyLimiter) limit(r *http.Request, caller auth.Caller) int64 {
	if !caller.Known() {
		return anonymousBytesMax
	}
	if _, pattern := b.lists.Handler(r); pattern == "" {
		return plainBytesMax
	}
	return bodyBytesMax
}

// read waits for the caller's turn and reads the body. If it succeeds, call done after the
// response.
func (b bodyLimiter) read(w http.ResponseWriter, r *http.Request, caller auth.Caller) (done func(), err error) {
	if _, pattern := b.streams.Handler(r); pattern != "" {
		if !caller.Role.May(auth.Admin) {
			return nil, forbidden(caller, auth.Admin)
		}
		return streamBody(w, r)
	}

	most, turn, done := b.limit(r, caller), caller.Via+" "+caller.Name, func() {}
	if _, pattern := b.uploads.Handler(r); pattern != "" && (caller.Role == auth.Protector || caller.Role.May(auth.Operator)) {
		most, turn = api.RoundWriteMax, fmt.Sprint(b.lane.Add(1)%uploadLanes, " ", turn)
	}

	if most > plainBytesMax && (r.ContentLength < 0 || r.ContentLength > plainBytesMax) {
		if done, err = b.turns.lock(r.Context(), turn); err != nil {
			return nil, err
		}
	}

	if err := readBody(w, r, most); err != nil {
		done()
		return nil, err
	}

	return done, nil
}

// entriesMax limits the fields and list entries in a body, because the cost of decoding depends on
// them more than on the size.
const entriesMax = 16384

// checkEntries enforces entriesMax by counting the commas outside strings.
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
