package daemon

import "os"

// SystemSocket returns the socket of the appliance's maintenance service, or "" on any other
// computer. The units of the image set it.
func (s *Process) SystemSocket() string { return os.Getenv("WEIR_SYSTEM_SOCKET") }

// OnAppliance reports whether the daemon runs on the appliance image, whose owner has no shell.
func (s *Process) OnAppliance() bool { return s.SystemSocket() != "" }
