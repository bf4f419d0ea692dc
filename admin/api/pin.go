package api

// Pin keeps a point from being deleted by retention.
type Pin struct {
	ID    string `json:"id"`
	Group string `json:"group" doc:"UUID"`
	Point Point  `json:"point"`
	Owner string `json:"owner" doc:"role and name of the machine that asked for it"`
	Note  string `json:"note" doc:"what it is for"`
}

// PinList is a list of pins.
type PinList struct {
	Items []Pin `json:"items"`
}
