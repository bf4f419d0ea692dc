package api

import "time"

// Lag says how far a group lags and what slows it down.
type Lag struct {
	Group      string    `json:"group"`
	At         time.Time `json:"at"`
	LagSeconds float64   `json:"lag_seconds" doc:"age of the oldest write that is not committed"`
	Behind     bool      `json:"behind" doc:"the lag exceeds the normal time to seal and send one epoch"`
	Bottleneck string    `json:"bottleneck" doc:"the stage that limits the speed of replication; source: every stage keeps up with the hosts" enum:"off,source,packaging,gateway_disk,link,provider_disk,quorum,operator"`
	Reason     string    `json:"reason" doc:"the bottleneck in words, with its figures"`
	Action     string    `json:"action,omitempty" doc:"what to do about it"`
	CatchUp    float64   `json:"catch_up_seconds,omitempty" doc:"until the lag is gone at present rates; absent when it does not lag or that is not known yet, -1 when it grows"`

	ObjectiveSeconds float64 `json:"objective_seconds,omitempty" doc:"the recovery point objective; absent: none is set"`
	ObjectiveMet     bool    `json:"objective_met" doc:"the lag is within the objective, or none is set"`

	WindowSeconds  float64    `json:"window_seconds" doc:"the time that the stages share"`
	Epochs         int        `json:"epochs" doc:"epochs committed in the window"`
	HostBytes      int64      `json:"host_bytes" doc:"bytes that hosts wrote in these epochs"`
	PackBytes      int64      `json:"pack_bytes" doc:"bytes that were sent for these epochs"`
	WaitingBytes   int64      `json:"waiting_bytes" doc:"bytes that hosts wrote and that are not committed yet"`
	ExpectedBytes  int64      `json:"expected_bytes,omitempty" doc:"estimate of the bytes that must be sent for waiting_bytes"`
	Overflow       bool       `json:"overflow,omitempty" doc:"the write log has overflowed, so the backlog is larger than waiting_bytes"`
	DirtyingBytes  float64    `json:"dirtying_bytes_per_second" doc:"recent rate of the hosts' writes"`
	DrainingBytes  float64    `json:"draining_bytes_per_second" doc:"recent rate at which the hosts' writes were committed"`
	Stages         []LagStage `json:"stages" doc:"in the order in which an epoch goes through them; their seconds add up to the window"`
	Stage          string     `json:"stage" enum:"connecting,idle,packaging,gateway_disk,sending,link,provider_disk,quorum" doc:"what replication is doing now"`
	StageSeconds   float64    `json:"stage_seconds" doc:"since when"`
	PackagingCPU   float64    `json:"packaging_cpu_seconds" doc:"processor time of packaging in the window"`
	QueuedBytes    int64      `json:"queued_bytes" doc:"bytes that are queued for the link"`
	NodesReachable int        `json:"nodes_reachable" doc:"provider nodes that answer"`
	Nodes          int        `json:"nodes" doc:"provider nodes; 0 while they are not known"`
}

// LagStage is the time that one replication stage took in the measurement window.
type LagStage struct {
	Stage    string  `json:"stage" enum:"connecting,idle,packaging,gateway_disk,link,provider_disk,quorum"`
	Seconds  float64 `json:"seconds"`
	Share    float64 `json:"share" doc:"the stage's share of the window, 0 to 1"`
	Capacity float64 `json:"capacity_bytes_per_second,omitempty" doc:"rate of host writes that this stage could handle if it never waited for another; absent when it took no time"`
}

// The values of Lag.Bottleneck.
const (
	LagOff          = "off"
	LagSource       = "source"
	LagPackaging    = "packaging"
	LagGatewayDisk  = "gateway_disk"
	LagLink         = "link"
	LagProviderDisk = "provider_disk"
	LagQuorum       = "quorum"
	LagOperator     = "operator"
)

// StageTime is the time that one replication stage took.
type StageTime struct {
	Stage   string  `json:"stage" enum:"connecting,idle,packaging,gateway_disk,link,provider_disk,quorum"`
	Seconds float64 `json:"seconds"`
}
