package api

// Packaging is the setting for how a volume's changes are encoded for replication.
type Packaging struct {
	Sensitivity string `json:"sensitivity" enum:"fast,balanced,thorough" doc:"how hard packaging looks for fewer bytes"`
}

// DecisionList lists the latest encoding decisions.
type DecisionList struct {
	Items []Decision `json:"items" doc:"the latest first"`
}

// Decision says how one chunk was encoded, and why.
type Decision struct {
	Offset   int64          `json:"offset"`
	Length   int64          `json:"length"`
	Class    string         `json:"class"`
	Encoding string         `json:"encoding" doc:"the encoding that covered most of the changed bytes"`
	Search   string         `json:"search" doc:"where copies were looked for; each includes those before it: plain, near, index, inner"`
	Why      []string       `json:"why" doc:"features, and the limits that the model compared them with, from the root of its tree"`
	From     DecisionShares `json:"from" doc:"bytes of the chunk that each encoder covered, because it was the cheapest for them"`
	Out      int64          `json:"out_bytes" doc:"bytes of packs that the chunk takes, its share of the compressed columns"`
}

// DecisionShares counts bytes by encoder.
type DecisionShares struct {
	Same    int64 `json:"same" doc:"old content of the same address"`
	Zero    int64 `json:"zero"`
	Copy    int64 `json:"copy" doc:"earlier content of other offsets"`
	Repeat  int64 `json:"repeat" doc:"content that occurred earlier in the same epoch"`
	Stream  int64 `json:"stream" doc:"deflate streams, encoded by their uncompressed content"`
	Literal int64 `json:"literal"`
}

// TraceRecorded describes a recorded trace.
type TraceRecorded struct {
	Path    string  `json:"path" doc:"file on the gateway"`
	Bytes   int64   `json:"bytes"`
	Epochs  int64   `json:"epochs"`
	Runs    int64   `json:"runs" doc:"decisions where to look for copies"`
	Columns int64   `json:"columns" doc:"decisions how to compress"`
	Dropped int64   `json:"dropped" doc:"decisions that were not recorded, because the file reached its size limit"`
	Seconds float64 `json:"seconds"`
}
