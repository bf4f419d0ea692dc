package calls

// State is the settable part of a resource, without the fields that change by themselves. It
// provides the ETag for If-Match, and "before" and "after" in the audit log. Calls that have a
// State are serialized for each resource.
type State struct {
	// Read is the call that shows the resource. It is given the path parameters of the change.
	Read *Spec
	// Of extracts the state from the response of Read. It returns nil if the resource does not
	// exist.
	Of func(answer any, path func(name string) string) any
}

// noState is for a call that deletes something that has no settable state.
var noState = new(State)

type fields = map[string]any

// part returns the State that pick extracts from the response of read.
func part[In, Out any](read Call[In, Out], pick func(Out) any) *State {
	return &State{read.Spec, func(answer any, _ func(string) string) any { return pick(answer.(Out)) }}
}

// whole returns the State that is the entire response of read.
func whole[In, Out any](read Call[In, Out]) *State {
	return part(read, func(v Out) any { return v })
}

// listed returns the State of the list item that a path parameter names.
func listed[Out any](read Call[None, Out], parameter string, find func(list Out, name string) any) *State {
	return &State{read.Spec, func(answer any, path func(string) string) any { return find(answer.(Out), path(parameter)) }}
}
