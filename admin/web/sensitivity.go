package web

// sensitivity is an encoding setting with its measured cost. The figures are for the wire workload on ext4: 216 MB in 14 steps, of
// which 13 are compressible (docs/benchmarks.md, "Packaging at each sensitivity").
type sensitivity struct {
	Name    string
	For     string
	KiB     int     // sent for the 13 compressible steps
	Seconds float64 // of processor time for all 14
}

// sensitivities lists the settings, the cheapest in processor time first.
func sensitivities() []sensitivity {
	return []sensitivity{
		{"fast", "about 100 MB/s", 15319, 1.5},
		{"balanced", "about 10 MB/s", 2809, 3.7},
		{"thorough", "about 1 MB/s or less", 2718, 4.1},
	}
}
