package api

import "time"

// ApplianceRole is the purpose for which an appliance is set up.
type ApplianceRole string

// The roles of an appliance.
const (
	ApplianceStandby ApplianceRole = "standby" // the first node of a cluster, and a gateway that serves volumes after a failover
	ApplianceGateway ApplianceRole = "gateway"
	ApplianceNode    ApplianceRole = "node"  // a further node of a cluster
	ApplianceTrial   ApplianceRole = "trial" // a gateway and a node in one process
)

// NetworkCard is the configuration of one network card of an appliance.
type NetworkCard struct {
	Name    string   `json:"name" yaml:"name,omitempty" doc:"such as eth0"`
	MAC     string   `json:"mac,omitempty" yaml:"mac,omitempty" doc:"hardware address; if present, it identifies the card instead of the name"`
	Address string   `json:"address,omitempty" yaml:"address,omitempty" doc:"static address, such as 10.0.0.5/24; DHCP when absent"`
	Gateway string   `json:"gateway,omitempty" yaml:"gateway,omitempty" doc:"default router, for a static address"`
	DNS     []string `json:"dns,omitempty" yaml:"dns,omitempty"`
	MTU     int      `json:"mtu,omitempty" yaml:"mtu,omitempty" doc:"1280 to 9216 bytes; the card's default when absent"`
	Current []string `json:"current,omitempty" yaml:"-" doc:"addresses that the card has at present; ignored in requests"`
}

// SetupDisk is a disk of an appliance, as a candidate for its data disk.
type SetupDisk struct {
	ID      string `json:"id" doc:"derived from the disk's controller port, serial number and size"`
	Name    string `json:"name" doc:"the kernel's name, which can change when disks are attached"`
	Serial  string `json:"serial,omitempty"`
	Bytes   int64  `json:"bytes"`
	Reason  string `json:"reason,omitempty" doc:"why it cannot be formatted; absent if it is empty"`
	HasData bool   `json:"has_data,omitempty" doc:"it is a data disk of Weir, and can be used without formatting"`
	Mounted bool   `json:"mounted,omitempty" doc:"it is the present data disk"`
}

// SetupState describes an appliance that waits for its set-up.
type SetupState struct {
	Unset     string        `json:"unset" doc:"why the appliance is not set up"`
	Disks     []SetupDisk   `json:"disks"`
	Cards     []NetworkCard `json:"cards"`
	Clock     SystemClock   `json:"clock,omitzero"`
	Hostname  string        `json:"hostname,omitempty" doc:"from the previous set-up"`
	Advertise string        `json:"advertise,omitempty" doc:"from the previous set-up"`
	Role      ApplianceRole `json:"role,omitempty" enum:"standby,gateway,node,trial" doc:"from the previous set-up"`
}

// SetupRequest sets up an appliance. Existing data is kept.
type SetupRequest struct {
	Role      ApplianceRole `json:"role" enum:"standby,gateway,node,trial"`
	Hostname  string        `json:"hostname,omitempty" doc:"also the name of a new gateway or node; generated when absent"`
	Password  string        `json:"password" doc:"of the user admin; 10 characters or more"`
	DataDisk  string        `json:"data_disk" doc:"ID of the data disk, which is formatted if it is empty"`
	Cards     []NetworkCard `json:"cards,omitempty" doc:"the network stays as it is when absent; cards that are not listed use DHCP"`
	JoinToken string        `json:"join_token,omitempty" doc:"for a gateway or a further node that has not joined yet"`
	Advertise string        `json:"advertise,omitempty" doc:"HOST or HOST:PORT at which others reach this node, if not at the address of this request"`

	TimeServers []string  `json:"time_servers,omitzero" doc:"NTP servers in addition to those from DHCP; the previous ones stay when absent"`
	Time        time.Time `json:"time,omitzero" doc:"sets the clock, unless a time server has done that"`

	ReplaceStandby bool `json:"replace_standby,omitempty" doc:"the gateway leaves a cluster that is lost, and keeps its volumes"`
	ResetSettings  bool `json:"reset_settings,omitempty" doc:"the services get default settings instead of those from before"`
}

// SetupResult describes an appliance whose services have started.
type SetupResult struct {
	Hostname  string         `json:"hostname"`
	Consoles  []SetupConsole `json:"consoles" doc:"a standby site has two, the node's first"`
	JoinToken *JoinToken     `json:"join_token,omitempty" doc:"of a standby site; admits any number of gateways until it expires"`
}

// SetupConsole is the admin port of one service of an appliance.
type SetupConsole struct {
	Service  string `json:"service" enum:"up,gateway,provider"`
	URL      string `json:"url"`
	APIToken string `json:"api_token" doc:"has the role admin, and is never shown again"`
}

// SeedResult is the response to a set-up with the user-data file of the boot settings.
type SeedResult struct {
	Roles []string `json:"roles" doc:"the services that start"`
}
