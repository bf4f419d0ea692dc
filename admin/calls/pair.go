package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// A pair of gateways.
var (
	GetPair = declare[None, api.Pair]("getPair", "GET /pair", Spec{
		Summary: "The state of the pair that this gateway belongs to",
	})

	InitPair = declare[With[api.PairInit], api.PairToken]("initPair", "POST /pair/init", Spec{
		Summary: "Take a service address, and create a single-use token with which an empty gateway joins as the secondary",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	SwitchPair = declare[None, api.Pair]("switchPair", "POST /pair/switch", Spec{
		Summary: "Begin to exchange the roles of the two gateways; the response is the state before the switch",
		Status:  http.StatusAccepted,
	})

	VerifyPair = declare[None, api.PairVerification]("verifyPair", "POST /pair/verify", Spec{
		Summary: "Compare the copies of the two gateways",
		Long:    true,
	})

	RemovePair = declare[With[api.PairRemove], api.Pair]("removePair", "POST /pair/remove", Spec{
		Summary: "Remove the secondary, and continue as a single gateway",
		Role:    Admin,
	})

	ForcePair = declare[With[api.PairForce], api.Pair]("forcePair", "POST /pair/force", Spec{
		Summary: "Make this gateway the primary without the witness, when its partner is off",
		Role:    Admin,
	})
)
