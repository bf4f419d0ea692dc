package disk

import (
	"os"
	"slices"

	"github.com/weirstor/weir/intercept/vfs/reserve"
)

// CandidateState says whether a Candidate can be used. The values are sent between computers.
type CandidateState string

const (
	CandidateDirectory CandidateState = "directory" // files can be created in it
	CandidateBlank     CandidateState = "blank"     // the beginning and the end of the disk are zero
	CandidateHasData   CandidateState = "has_data"  // it is not blank, or cannot be read
	CandidateInUse     CandidateState = "in_use"    // it is a standby disk, or a failover or cutover has handed it to a machine
	CandidateNoSerial  CandidateState = "no_serial" // it has no name that survives a restart
)

// Candidate is a disk or a directory that an operator can choose for a standby disk.
type Candidate struct {
	Place string
	State CandidateState
	Size  int64 // bytes of a disk, or available in a directory
}

// Spec returns the kind and place of a standby disk at the candidate.
func (c Candidate) Spec() Spec {
	if c.State == CandidateDirectory {
		return Spec{Kind: Raw, Place: c.Place}
	}
	return Spec{Kind: Block, Place: c.Place}
}

// Candidates returns the unused whole disks and the directories that the list allows. Without a
// list it returns nothing, so that gateways learn only what the node's administrator has offered.
// taken are the paths of disks that are in use.
func (p Allowlist) Candidates(taken []string) (out []Candidate) {
	if len(p.listed) == 0 {
		return nil
	}

	for _, d := range attachedDisks(p.root) {
		i := slices.IndexFunc(d.names, func(name string) bool { return p.wholeDisks || p.contain(name) })
		switch {
		case i >= 0:
			out = append(out, Candidate{Place: d.names[i], State: d.state(taken), Size: d.size})
		case p.wholeDisks:
			out = append(out, Candidate{Place: d.device, State: CandidateNoSerial, Size: d.size})
		}
	}

	for _, path := range p.paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() && !below("/dev", path) {
			out = append(out, Candidate{
				Place: path,
				State: CandidateDirectory,
				Size:  reserve.Measure(path).Available(),
			})
		}
	}

	return out
}

func (d attachedDisk) state(taken []string) CandidateState {
	switch {
	case slices.ContainsFunc(taken, d.hasPath):
		return CandidateInUse
	case d.looksBlank():
		return CandidateBlank
	}
	return CandidateHasData
}

func (d attachedDisk) hasPath(path string) bool {
	own, err := os.Stat(d.device)
	if err != nil {
		return false
	}
	other, err := os.Stat(path)
	return err == nil && os.SameFile(own, other)
}

// signatureBytes is the length of the areas at both ends of a disk that hold partition tables and
// superblocks.
const signatureBytes = 1 << 20

// looksBlank is only a hint for the operator. Under policy Refuse, the whole disk is read before it
// is written.
func (d attachedDisk) looksBlank() bool {
	f, err := os.Open(d.device)
	if err != nil {
		return false
	}
	defer f.Close()

	area := make([]byte, min(d.size, signatureBytes))
	for _, off := range []int64{0, d.size - int64(len(area))} {
		if _, err := f.ReadAt(area, off); err != nil || slices.Max(area) != 0 {
			return false
		}
	}

	return true
}
