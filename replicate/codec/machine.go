package codec

// MachineBytes returns the memory that the process may use: the smaller of the machine's memory and
// the cgroup limit.
func MachineBytes() int64 { return machineBytes() }
