package rpc

// The values of MovePlanRequest.Action.
const (
	MovePrepare  = "prepare"
	MoveCancel   = "cancel"
	MoveStart    = "start"
	MoveExchange = "exchange"
)
