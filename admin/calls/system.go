package calls

import (
	"io"
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// OfService names a daemon of an appliance.
type OfService struct {
	Service string `path:"service" doc:"gateway, provider or up"`
}

// SetServiceSettingsIn is the input of SetServiceSettings.
type SetServiceSettingsIn struct {
	OfService
	Body api.ServiceSettings
}

// GetSystemLogIn is the input of GetSystemLog.
type GetSystemLogIn struct {
	Lines int `query:"lines" min:"1" max:"20000" default:"200" doc:"number of the latest entries"`
}

// InstallUpdateIn is the input of InstallUpdate.
type InstallUpdateIn struct {
	Unsigned bool `query:"unsigned" doc:"accept a file that no trusted key has signed"`
	Older    bool `query:"older" doc:"accept a version that is older than one that has run here"`
	DryRun   bool `query:"dry_run" doc:"only check the signature, the version and the size; the first 128 KiB of the file are enough"`
	Body     io.Reader
}

// The maintenance of an appliance. A daemon on another computer does not offer these calls.
var (
	GetSystem = declare[None, api.System]("getSystem", "GET /system", Spec{
		Summary: "The versions, data disk, clock and services of the appliance, and the outcome of its latest change",
		Role:    Admin,
	})

	GrowDataDisk = declare[None, api.SystemDisk]("growDataDisk", "POST /system/grow", Spec{
		Summary: "Extend the file system to the end of an enlarged data disk; a conflict if no added space is visible",
		Role:    Admin,
	})

	GetSystemNetwork = declare[None, api.SystemNetwork]("getSystemNetwork", "GET /system/network", Spec{
		Summary: "The network cards of the appliance",
		Role:    Admin,
	})

	SetSystemNetwork = declare[With[api.SystemNetwork], api.SystemChange]("setSystemNetwork", "PUT /system/network", Spec{
		Summary: "Check the configuration of the network cards, and begin to apply it; getSystem has the outcome",
		Role:    Admin,
		Status:  http.StatusAccepted,
		State:   whole(GetSystemNetwork),
	})

	GetTimeServers = declare[None, api.TimeServers]("getTimeServers", "GET /system/time-servers", Spec{
		Summary: "The time servers of the appliance",
		Role:    Admin,
	})

	SetTimeServers = declare[With[api.TimeServers], api.TimeServers]("setTimeServers", "PUT /system/time-servers", Spec{
		Summary: "Replace the time servers of the appliance; getSystem reports whether one has responded",
		Role:    Admin,
		State:   whole(GetTimeServers),
	})

	SetSystemClock = declare[With[api.ClockSetting], api.SystemClock]("setSystemClock", "POST /system/clock", Spec{
		Summary: "Set the clock of the appliance; a conflict if a time server has set it",
		Role:    Admin,
	})

	GetServiceSettings = declare[OfService, api.ServiceSettings]("getServiceSettings", "GET /system/services/{service}/settings", Spec{
		Summary: "The configuration file of a service",
		Role:    Admin,
	})

	SetServiceSettings = declare[SetServiceSettingsIn, api.SystemChange]("setServiceSettings", "PUT /system/services/{service}/settings", Spec{
		Summary: "Check a configuration file, and restart the service with it; it is saved only if the service starts, as getSystem reports",
		Role:    Admin,
		Status:  http.StatusAccepted,
		State:   whole(GetServiceSettings),
	})

	TakeServiceBackup = declare[OfService, Bytes]("takeServiceBackup", "POST /system/services/{service}/backup", Spec{
		Summary: "Like takeBackup, for any service of the appliance",
		Role:    Admin,
	})

	GetServiceBundle = declare[OfService, Bytes]("getServiceBundle", "GET /system/services/{service}/support-bundle", Spec{
		Summary: "Like getSupportBundle, for any service of the appliance",
		Role:    Admin,
	})

	GetSystemLog = declare[GetSystemLogIn, Bytes]("getSystemLog", "GET /system/log", Spec{
		Summary: "The log of the services and the kernel since the appliance started, as text, with the newest entry first",
		Role:    Admin,
	})

	GetSystemProgram = declare[None, Bytes]("getSystemProgram", "GET /system/program", Spec{
		Summary: "The appliance's own program, for commands and agents on other Linux computers",
		Role:    Admin,
	})

	InstallUpdate = declare[InstallUpdateIn, api.SystemVersions]("installUpdate", "POST /system/update", Spec{
		Summary: "Install an update file beside the running version; it starts on trial at the next restart",
		Role:    Admin,
	})

	RollBackSystem = declare[None, api.SystemVersions]("rollBackSystem", "POST /system/rollback", Spec{
		Summary: "Select the previous version for the next restart",
		Role:    Admin,
	})

	RestartSystem = declare[None, api.SystemChange]("restartSystem", "POST /system/restart", Spec{
		Summary: "Begin to restart the appliance",
		Role:    Admin,
		Status:  http.StatusAccepted,
	})

	RecoverSystem = declare[With[api.SystemRecover], api.SystemChange]("recoverSystem", "POST /system/recover", Spec{
		Summary: "At a node whose cluster has lost its majority: begin to turn it into a cluster of one node; getSystem has the outcome",
		Role:    Admin,
		Status:  http.StatusAccepted,
	})
)
