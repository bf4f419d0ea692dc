package api

// Retention says which unnamed recovery points of a group are kept: the newest ones, and the newest point in each of the most recent
// minutes, hours, days, weeks (from Monday), months and years that have points, in UTC. If all fields are 0, everything is kept.
// Named and locked points, the head, and points that a standby disk holds or that are served are always kept.
type Retention struct {
	Last    uint32 `json:"keep_last" doc:"at least 1 when another part is not 0"`
	Hourly  uint32 `json:"keep_hourly"`
	Daily   uint32 `json:"keep_daily"`
	Weekly  uint32 `json:"keep_weekly"`
	Monthly uint32 `json:"keep_monthly"`
	Yearly  uint32 `json:"keep_yearly"`

	Minutely uint32 `json:"keep_minutely,omitempty"`
}

// RetentionSet is the request to set a retention rule.
type RetentionSet struct {
	Retention Retention `json:"retention"`
	DryRun    bool      `json:"dry_run,omitempty" doc:"change nothing: only tell what the rule would drop"`
}

// RetentionPlan is a group's retention rule, with the points that it would delete now.
type RetentionPlan struct {
	Group     string     `json:"group"`
	Retention Retention  `json:"retention"`
	Drops     []Snapshot `json:"drops" doc:"points that the rule does not keep, oldest first; they go within seconds once the rule is set"`
	Unlisted  int        `json:"unlisted,omitempty" doc:"further points that the rule does not keep"`
}
