package api

import "time"

// Event is an occurrence that may interest an operator.
type Event struct {
	Seq   uint64    `json:"seq" doc:"grows by one within one run of the process"`
	Time  time.Time `json:"time"`
	Level string    `json:"level" enum:"info,warning,error"`
	Kind  string    `json:"kind" doc:"what happened, as noun.verb: volume.created, disk.conflict"`
	Text  string    `json:"text"`
	Group string    `json:"group,omitempty" doc:"name of the group that it concerns; absent: none, or all"`
}
