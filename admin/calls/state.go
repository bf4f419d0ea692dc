package calls

// State is what people can set of a resource, without what changes by itself. It makes the ETag for If-Match, and "before" and
// "after" in the audit log; calls that have one change their resource one at a time.
type State struct {
	// Read is the call that shows the resource. It is given the path parameters of the change.
	Read *Spec
	// Of picks the state from its answer; nil when the resource is not there.
	Of func(answer any, path func(name string) string) any
}

// noState is for a call that ends something of which nothing can be set.
var noState = new(State)

type fields = map[string]any

// part is the state that pick finds in the answer of read.
func part[In, Out any](read Call[In, Out], pick func(Out) any) *State {
	return &State{read.Spec, func(answer any, _ func(string) string) any { return pick(answer.(Out)) }}
}

// whole is the state that is the answer of read.
func whole[In, Out any](read Call[In, Out]) *State {
	return part(read, func(v Out) any { return v })
}

// listed is the state of the item of a list that a path parameter names.
func listed[Out any](read Call[None, Out], parameter string, find func(list Out, name string) any) *State {
	return &State{read.Spec, func(answer any, path func(string) string) any { return find(answer.(Out), path(parameter)) }}
}
