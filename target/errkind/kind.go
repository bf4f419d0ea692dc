package errkind

import "fmt"

// Kind is what errors of many packages have in common. It is a target of errors.Is, and adds nothing to their texts.
type Kind string

// The kinds.
const (
	Invalid      Kind = "invalid"      // the request is wrong, whatever the state
	NotFound     Kind = "not found"    // what it names is not there
	Conflict     Kind = "conflict"     // it can not be done as things are
	Unauthorized Kind = "unauthorized" // the caller has not shown who it is
	Forbidden    Kind = "forbidden"    // the caller has no right to it
	Unavailable  Kind = "unavailable"  // who would do it is closed or away
	NotHere      Kind = "not here"     // this node lacks the point; another one may have it
	Damaged      Kind = "damaged"      // a node's copy of a point or pack does not check
	Full         Kind = "full"         // a node has no room
	Version      Kind = "version"      // a file is of a format that this build does not read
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
