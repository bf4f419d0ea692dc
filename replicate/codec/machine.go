package codec

// MachineBytes is how much memory the process may use, by the machine and by the limits of its control groups.
func MachineBytes() int64 { return machineBytes() }
