package errkind

import "fmt"

// Kind is a category of errors that is shared across packages. Test for it with errors.Is. It does
// not change the text of an error.
type Kind string

// The kinds.
const (
	Invalid      Kind = "invalid"      // the request is wrong regardless of the current state
	NotFound     Kind = "not found"    // the named object does not exist
	Conflict     Kind = "conflict"     // the request conflicts with the current state
	Unauthorized Kind = "unauthorized" // the caller is not authenticated
	Forbidden    Kind = "forbidden"    // the caller lacks permission
	Unavailable  Kind = "unavailable"  // the responsible component is closed or unreachable
	NotHere      Kind = "not here"     // this node lacks the point; another one may have it
	Damaged      Kind = "damaged"      // a node's copy of a point or pack fails verification
	Full         Kind = "full"         // a node is out of space
	Version      Kind = "version"      // a file has a format that this build cannot read
)

func (k Kind) Error() string { return string(k) }

// Errorf is fmt.Errorf for an error of kind k.
func (k Kind) Errorf(format string, args ...any) error {
	return &kinded{fmt.Errorf(format, args...), k}
}

type kinded struct {
	error
	kind Kind
}

func (e *kinded) Is(target error) bool { return target == e.kind }

func (e *kinded) Unwrap() error { return e.error }
