package replicate

import "github.com/weirstor/weir/replicate/chain"

// What a Shipper makes and a Provider takes. They are declared where the provider may look, too.
type (
	Commit      = chain.Commit
	VolumeState = chain.VolumeState
)
