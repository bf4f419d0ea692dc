package gatewaytest

import "github.com/weirstor/weir/replicate"

// tappedLender is a tapped provider that lends. What it is asked for beside is no step.
type tappedLender struct {
	replicate.Provider
	replicate.Deduplicator
}
