package api

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// The errors that a Backend returns, wrapped with details, and that the client returns in turn.
// Each has a problem code and an HTTP status. Any other error is reported as internal.
var (
	ErrInvalid      = errors.New("invalid request")
	ErrUnauthorized = errors.New("not authorized")
	ErrForbidden    = errors.New("not allowed")
	ErrNotFound     = errors.New("not found")
	ErrConflict     = errors.New("conflict")
	ErrUnsupported  = errors.New("not offered by this role")
	ErrUnavailable  = errors.New("not available now")
	ErrDiffers      = errors.New("content differs")
	ErrTimeout      = errors.New("timed out")
	ErrTooMany      = errors.New("too many requests")
	ErrTooLarge     = errors.New("request too large")
	ErrStale        = errors.New("changed meanwhile")
	ErrKeyReused    = errors.New("idempotency key used for another request")
	ErrInternal     = errors.New("internal error")
)

var kinds = []struct {
	err    error
	code   string
	status int
}{
	{ErrInvalid, "invalid", http.StatusBadRequest},
	{ErrUnauthorized, "unauthorized", http.StatusUnauthorized},
	{ErrForbidden, "forbidden", http.StatusForbidden},
	{ErrTooMany, "too-many-requests", http.StatusTooManyRequests},
	{ErrTooLarge, "too-large", http.StatusRequestEntityTooLarge},
	{ErrStale, "stale", http.StatusPreconditionFailed},
	{ErrKeyReused, "key-reused", http.StatusUnprocessableEntity},
	{ErrNotFound, "not-found", http.StatusNotFound},
	{ErrConflict, "conflict", http.StatusConflict},
	{ErrUnsupported, "unsupported", http.StatusNotImplemented},
	{ErrUnavailable, "unavailable", http.StatusServiceUnavailable},
	{ErrDiffers, "differs", http.StatusConflict},
	{ErrTimeout, "timeout", http.StatusGatewayTimeout},
	{ErrInternal, "internal", http.StatusInternalServerError},
}

// Problem is the body of every error response: RFC 9457 problem details, with media type
// application/problem+json.
type Problem struct {
	Type   string `json:"type" doc:"urn:weir:problem:CODE"`
	Title  string `json:"title"`
	Status int    `json:"status" doc:"HTTP status code"`
	Detail string `json:"detail,omitempty" doc:"human-readable description of the error"`
	Action string `json:"action,omitempty" doc:"what to do about it"`
	Field  string `json:"field,omitempty" doc:"field of the request's body that is wrong"`
}

// ProblemMediaType is the content type of a Problem.
const ProblemMediaType = "application/problem+json"

const problemPrefix = "urn:weir:problem:"

// ProblemOf converts err to a Problem. An error that wraps none of the sentinels is internal. If
// err has an Action or a Field method, the Problem includes the advice or the field. Advice that
// was added to a daemon's Problem follows the daemon's own.
func ProblemOf(err error) *Problem {
	var added string
	var a interface{ Action() string }
	if errors.As(err, &a) {
		added = a.Action()
	}

	var p *Problem
	if errors.As(err, &p) {
		return p.withAdvice(added)
	}

	k := kinds[len(kinds)-1]
	for _, c := range kinds {
		if errors.Is(err, c.err) {
			k = c
			break
		}
	}

	p = &Problem{Type: problemPrefix + k.code, Title: k.err.Error(), Status: k.status, Detail: err.Error()}
	p.Action = added

	var f interface{ Field() string }
	if errors.As(err, &f) {
		p.Field = f.Field()
	}
	return p
}

// withAdvice returns p, or a copy of it that also has the added advice.
func (p *Problem) withAdvice(added string) *Problem {
	if strings.Contains(p.Action, added) {
		return p
	}

	advised := *p
	advised.Action = added
	if !strings.Contains(added, p.Action) {
		advised.Action = Steps(p.Action, added)
	}
	return &advised
}

func (p *Problem) Error() string {
	s := p.Detail
	if s == "" {
		s = p.Title
	}

	switch {
	case p.Action == "":
	case strings.Contains(p.Action, "\n"), shell.HasCommand(s): // a parenthesis would become part of the last command
		s += "\n" + p.Action
	default:
		s += " (" + p.Action + ")"
	}

	return s
}

// Cause returns the detail without the name of its kind, such as "conflict: ".
func (p *Problem) Cause() string {
	return strings.TrimPrefix(p.Detail, p.Unwrap().Error()+": ")
}

// TextWithAdvice returns the text of err, followed by its advice.
func TextWithAdvice(err error) string {
	var received *Problem
	all := ProblemOf(err)
	if all.Action == "" || (errors.As(err, &received) && received == all) { // the text of a Problem includes its advice
		return err.Error()
	}
	return shell.Append(SplitAdvice(err))
}

// SplitAdvice returns the text of err without its advice, and the advice. If further text follows
// the advice of a daemon, that advice stays in the cause.
func SplitAdvice(err error) (cause, advice string) {
	text, advice := err.Error(), ProblemOf(err).Action
	var received *Problem
	if !errors.As(err, &received) || received.Action == "" {
		return text, advice
	}

	for _, suffix := range []string{" (" + received.Action + ")", "\n" + received.Action} {
		if cause, found := strings.CutSuffix(text, suffix); found {
			return cause, advice
		}
	}
	return text, strings.TrimSpace(strings.Replace(advice, received.Action, "", 1))
}

// Unwrap returns the sentinel that p stands for, so that errors.Is works on errors received over
// the API.
func (p *Problem) Unwrap() error {
	for _, k := range kinds {
		if p.Type == problemPrefix+k.code {
			return k.err
		}
	}
	return ErrInternal
}

// unsupportedError is an ErrUnsupported with another text.
type unsupportedError struct{ error }

func (e unsupportedError) Unwrap() []error { return []error{ErrUnsupported, e.error} }

// Unsupported returns err as an ErrUnsupported, with its text unchanged. It is for input that no
// role of the daemon supports.
func Unsupported(err error) error { return unsupportedError{err} }

// adviceError is an error with advice.
type adviceError struct {
	error
	action string
}

func (e adviceError) Action() string { return e.action }
func (e adviceError) Unwrap() error  { return e.error }

// Advise returns err with advice for the operator. For advice that has a command, use WithAdvice.
func Advise(err error, format string, args ...any) error {
	return adviceError{err, fmt.Sprintf(format, args...)}
}

// WithAdvice is like Advise, for advice that has commands. Each of steps is a sentence or a result
// of Step.
func WithAdvice(err error, steps ...string) error { return adviceError{err, Steps(steps...)} }

// fieldError is an error that concerns one field of a request.
type fieldError struct {
	error
	field string
}

func (e fieldError) Field() string { return e.field }
func (e fieldError) Unwrap() error { return e.error }

// At returns err with the name of the request field that it concerns, so that a form can show it
// there. It returns nil for nil.
func At(field string, err error) error {
	if err == nil {
		return nil
	}
	return fieldError{err, field}
}
