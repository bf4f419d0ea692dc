package bucket

import (
	"context"
	"errors"
	"time"
)

// Errors returned by a Client. Any other error may be temporary.
var (
	ErrNotFound    = errors.New("object is not in the bucket")
	ErrExists      = errors.New("object is in the bucket already")
	ErrRefused     = errors.New("the S3 server refuses it")     // wrong credentials, no such bucket, or access denied
	ErrUnavailable = errors.New("the bucket cannot be reached") // all attempts have failed
	ErrDamaged     = errors.New("object is damaged")
)

// Info describes an object.
type Info struct {
	Name    string
	Size    int64
	Changed time.Time // by the server's clock
}

// Client makes individual calls to an S3 server, without retries. It is safe for concurrent use.
// Canceling the context aborts a call.
type Client interface {
	// Put durably stores an object. If fresh is set and the object exists, Put returns ErrExists,
	// provided that the server can detect that.
	Put(ctx context.Context, name string, b []byte, fresh bool) error
	// Get returns n bytes of an object at off, or everything to its end if n < 0. A short read is
	// ErrDamaged.
	Get(ctx context.Context, name string, off, n int64) ([]byte, error)
	// Stat describes an object.
	Stat(ctx context.Context, name string) (Info, error)
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
	// List calls f with every object whose name begins with prefix, until f fails.
	List(ctx context.Context, prefix string, f func(Info) error) error
}
