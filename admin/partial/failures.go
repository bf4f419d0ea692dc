package partial

import (
	"errors"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// failures holds at least one error.
type failures struct{ errs []error }

// Join is like errors.Join for the errors of the parts of a request. The result has the text and
// the advice of all of them, but wraps only the first, which therefore decides the HTTP status and
// the exit code.
func Join(errs ...error) error {
	errs = slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil })
	if len(errs) == 0 {
		return nil
	}
	return &failures{errs}
}

// Is reports whether err is from Join, so that the result that came with it is valid for the parts
// that have not failed.
func Is(err error) bool { return errors.As(err, new(*failures)) }

func (f *failures) Error() string { return errors.Join(f.errs...).Error() }

func (f *failures) Unwrap() error { return f.errs[0] }

// Action is the advice that api.ProblemOf looks for.
func (f *failures) Action() string {
	var steps []string
	for _, err := range f.errs {
		if step := api.ProblemOf(err).Action; step != "" && !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}
	return api.Steps(steps...)
}
