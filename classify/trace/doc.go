// Package trace records the decisions made during packaging and the cost of their alternatives.
//
// A trace is used to train the decision engine (classify/engine) on a site's own writes, and to
// estimate the cost of replicating them. It holds only numbers: the features of each decision, the
// bytes and CPU time of each possible answer, and for each epoch the cost of sending whole blocks
// instead. It contains no volume content, names or addresses. The file is text, so that anyone can
// inspect it before it leaves the site. docs/dev/formats/trace.md specifies it.
package trace
