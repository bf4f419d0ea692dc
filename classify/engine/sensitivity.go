package engine

import "fmt"

// Sensitivity is the amount of effort that packaging spends on making data smaller.
type Sensitivity uint8

const (
	Balanced Sensitivity = iota // the default
	Fast                        // for links that are faster than the processor
	Thorough                    // for slow or expensive links
	NumSensitivities
)

var sensitivityNames = [NumSensitivities]string{"balanced", "fast", "thorough"}

// nanosPerSavedByte is the CPU time, in nanoseconds on one core, that a large epoch may spend to
// save one byte on the wire. Fast thus suits a link of 100 MB/s, Balanced 12 MB/s and Thorough 1
// MB/s. See price for small epochs.
var nanosPerSavedByte = [NumSensitivities]float64{Fast: 10, Balanced: 80, Thorough: 1000}

func (s Sensitivity) String() string {
	if s < NumSensitivities {
		return sensitivityNames[s]
	}
	return fmt.Sprintf("Sensitivity(%d)", uint8(s))
}

// MarshalText implements encoding.TextMarshaler.
func (s Sensitivity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Sensitivity) UnmarshalText(b []byte) error {
	for i, name := range sensitivityNames {
		if name == string(b) {
			*s = Sensitivity(i)
			return nil
		}
	}
	return fmt.Errorf("sensitivity %q must be one of fast, balanced, thorough", b)
}
