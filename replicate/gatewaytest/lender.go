package gatewaytest

import "github.com/weirstor/weir/replicate"

// tappedLender is a tapped provider that supports deduplication. Those additional calls do not
// count as steps.
type tappedLender struct {
	replicate.Provider
	replicate.Deduplicator
}

// remote holds the optional interfaces of a replicate.Remote.
type remote interface {
	replicate.Deduplicator
	replicate.BlockFinder
	replicate.Resyncer
}

// tappedRemote is a tapped provider with all optional interfaces.
type tappedRemote struct {
	replicate.Provider
	remote
}
