package api

import (
	"slices"
	"time"
)

// UpdateBytesMax limits the size of an uploaded update file.
const UpdateBytesMax = 2560 << 20

// System describes an appliance.
type System struct {
	Versions  SystemVersions  `json:"versions"`
	DataDisk  SystemDisk      `json:"data_disk"`
	Services  []SystemService `json:"services"`
	Clock     SystemClock     `json:"clock,omitzero"`
	Change    *SystemChange   `json:"change,omitempty" doc:"the latest change that was made in the background since the appliance started"`
	LastError string          `json:"last_error,omitempty" doc:"the error that the appliance's screen shows"`
}

// SystemVersions lists the versions on an appliance's system disk.
type SystemVersions struct {
	Running  string `json:"running"`
	Next     string `json:"next" doc:"the version that runs after a restart"`
	Previous string `json:"previous,omitempty" doc:"the version that a rollback selects"`
	OnTrial  bool   `json:"on_trial" doc:"the running version has not been confirmed yet"`

	RollbackRefusal string `json:"rollback_refusal,omitempty" doc:"why a rollback to the previous version would be refused"`
}

// SystemDisk describes the data disk of an appliance.
type SystemDisk struct {
	DiskBytes int64  `json:"disk_bytes" doc:"size of the disk, as far as the appliance has noticed"`
	SizeBytes uint64 `json:"size_bytes" doc:"capacity of its file system"`
	FreeBytes uint64 `json:"free_bytes"`
	CanGrow   bool   `json:"can_grow" doc:"the disk is larger than its file system"`
	Error     string `json:"error,omitempty" doc:"why the sizes are not known"`
}

// SystemService is one of the daemons of an appliance.
type SystemService struct {
	Name    string `json:"name" enum:"gateway,provider,up"`
	Running bool   `json:"running"`
	Data    string `json:"data" doc:"data directory"`
	Page    string `json:"page,omitempty" doc:"URL of its console"`
}

// The states of a SystemChange.
const (
	ChangeRunning = "running"
	ChangeDone    = "done"
	ChangeFailed  = "failed"
)

// SystemChange is a change that continues after its call has returned, because it can interrupt the
// caller's connection.
type SystemChange struct {
	Title   string    `json:"title"`
	State   string    `json:"state" enum:"running,done,failed"`
	Started time.Time `json:"started"`
	Error   string    `json:"error,omitempty"`
}

// SystemNetwork is the network configuration of an appliance.
type SystemNetwork struct {
	Cards []NetworkCard `json:"cards" doc:"a card that a request leaves out uses DHCP"`
}

// SystemClock describes the clock of an appliance.
type SystemClock struct {
	Time         time.Time `json:"time"`
	Synchronized bool      `json:"synchronized" doc:"a time server has set the clock"`
	TimeServers  []string  `json:"time_servers,omitempty" doc:"in addition to those from DHCP"`
}

// ClockSetting is the request to set the clock of an appliance.
type ClockSetting struct {
	Time time.Time `json:"time"`
}

// TimeServers lists the NTP servers that an appliance uses in addition to those from DHCP.
type TimeServers struct {
	Servers []string `json:"time_servers" doc:"names or IP addresses"`
}

// ServiceSettings is the configuration file of a daemon on an appliance.
type ServiceSettings struct {
	YAML string `json:"settings_yaml"`
}

// SystemRecover is the request to turn an appliance's node into a cluster of one node.
type SystemRecover struct {
	OthersAreLost bool `json:"others_are_lost" doc:"confirms that no other node will run again with its present data"`
	AcceptLoss    bool `json:"accept_loss,omitempty" doc:"drop the retained points that cannot be recovered"`
}

// LacksMajority reports whether the status is that of a provider node whose cluster has lost its
// majority.
func (s Status) LacksMajority() bool {
	if s.Role != RoleProvider || s.Cluster == nil {
		return false
	}
	return slices.ContainsFunc(s.Cluster.Faults, func(f ClusterFault) bool { return f.Kind == FaultMajority })
}
