package rpc

// MoveExchange is the value of MovePlanRequest.Action.
const MoveExchange = "exchange"
